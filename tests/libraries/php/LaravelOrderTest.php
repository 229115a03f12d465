<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** Sends two requests at once to the manual's function pay(), in Laravel under php-fpm. */
final class LaravelOrderTest extends LaravelStage
{
    private const KEY = 'shop:production:order/7';

    public static function callers(): array
    {
        return ['no transaction' => [false], 'a middleware with a transaction' => [true]];
    }

    /** @dataProvider callers */
    public function testAnOrderIsChargedOnce(bool $hasTransaction): void
    {
        $responses = $this->payTwice(self::example('php-order'), $hasTransaction);
        self::assertSame(['7'], $this->lines('charges'));
        self::assertSame(['paid', 'paid'], $responses, $this->log());
    }

    /** The manual's reason for afterCommit(). This also shows that the test can see a race. */
    public function testAReleaseBeforeTheCommitChargesTwice(): void
    {
        $code = str_replace('DB::afterCommit(', 'call_user_func(', self::example('php-order'));
        $this->payTwice($code, hasTransaction: true);
        self::assertSame(['7', '7'], $this->lines('charges'));
    }

    protected function setUp(): void
    {
        self::needPackage('php-sqlite3', extension_loaded('pdo_sqlite'));
        parent::setUp();
        $shop = ['driver' => 'sqlite', 'database' => "$this->directory/shop.db"];
        $this->configure('database', ['default' => 'shop', 'connections' => compact('shop')]);
        $this->write('page.php', file_get_contents(__DIR__ . '/programs/laravel_page.php'));
        (new \PDO("sqlite:$shop[database]"))->exec('PRAGMA journal_mode = WAL;
            CREATE TABLE orders (id INTEGER, paid BOOLEAN); INSERT INTO orders VALUES (7, 0)');
        chmod($shop['database'], 0666);
        chmod("$this->directory/bootstrap/cache", 0777);
    }

    /** The first request commits only when the second waits for the lock, or has charged, too. */
    private function payTwice(string $code, bool $hasTransaction): array
    {
        $this->write('pay.php', "<?php $code");
        $variables = ['REQUEST_URI' => '/', 'HAS_TRANSACTION' => (string) $hasTransaction];
        [$one, $two] = [new Fpm($this, $this->one), new Fpm($this, $this->two)];
        $first = $one->request('page.php', $variables);
        self::await(fn () => file_exists("$this->directory/commits") || $this->log() !== '');
        $second = $two->request('page.php', $variables);
        $isWaiting = fn () => isset($this->two->client->inspect(self::KEY)['waiting_count']);
        $isDecided = fn () => count($this->lines('charges')) > 1 || $this->log() !== '';
        $isHeld = fn () => $this->one->client->inspect(self::KEY)['state'] === 'held';
        self::await(fn () => $isDecided() || ($isHeld() && $isWaiting()));
        $this->write('go', '');
        return [Fpm::response($first), Fpm::response($second)];
    }
}
