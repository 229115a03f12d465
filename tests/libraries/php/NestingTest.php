<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\TimeoutException;

/** Tests a call that waits for a lock of its own process. */
final class NestingTest extends Stage
{
    private const MISTAKE = 'locks are not reentrant';

    public static function mistakes(): array
    {
        $twoOfThree = '"a", limit: 3, permits: 2';
        return [
            'exclusive' => [['"a"'], '"a", wait: INF'],
            'a long wait' => [['"a"'], '"a", wait: 3600'],
            'the default wait' => [['"a"'], '"a"'],
            'a reader in a writer' => [['"a"'], '"a", shared: true'],
            'a writer in a reader' => [['"a", shared: true'], '"a"'],
            'a permit in a writer' => [['"a"'], '"a", limit: 9'],
            'a reader in a permit' => [['"a", limit: 9'], '"a", shared: true'],
            'too many permits' => [[$twoOfThree], $twoOfThree],
            'all permits' => [['"a", limit: 2', '"a", limit: 2'], '"a", limit: 2'],
            'one of the outer keys' => [['["0", "a"]'], '"a"'],
            'one of the inner keys' => [['"a"'], '["0", "a"]'],
            'maxHold after the wait' => [['"a", maxHold: 7200'], '"a", wait: 3600'],
        ];
    }

    /** @dataProvider mistakes */
    public function testAHopelessWaitEndsAtOnce(array $outer, string $inner): void
    {
        $this->one->reload("[lock]\nwait = forever\n");
        $code = implode(array_map(fn ($terms) => "\$outer = \$client->lock($terms);", $outer));
        $script = $this->one->php($code . "try { (new Rlock\Client())->lock($inner); }" . '
            catch (Rlock\TimeoutException $e) {
                echo $e->getMessage(), "\n$e->reason {$e->data["cause"]} {$e->data["key"]} ";
                echo json_encode([$e->data["holder"]["pid"] === getmypid(), $outer->isValid()]);
            }
            echo "\n"; fgets(STDIN);');
        self::assertStringContainsString(self::MISTAKE, $script->line());
        $script->expect('timeout held a [true,true]');
        $this->one->awaitWaiters('a', 0);
    }

    public function testACallThatDoesNotWaitKeepsItsResult(): void
    {
        $this->one->client->lock('a');
        self::assertNull($this->one->client->tryLock('a'));
        $inner = fn () => $this->one->client->lock('a', wait: 0);
        self::assertSame('held', self::failure(TimeoutException::class, $inner)->reason);
    }

    public function testAPermitOfAnotherProcessIsWorthTheWait(): void
    {
        $other = $this->two->client->lock('a', limit: 2);
        $script = $this->one->php('$client->lock("a", limit: 2);
            try { $client->lock("a", limit: 2, wait: 0.01); }
            catch (Rlock\TimeoutException $e) { echo $e->getMessage(), "\n"; }
            $client->lock("a", limit: 2, wait: INF); echo "locked";');
        self::assertStringNotContainsString(self::MISTAKE, $script->line());
        $this->awaitLongWait();
        $other->release();
        self::assertSame('locked', $script->finish());
    }

    /** The writer might give up, so only the end of the wait shows the mistake. */
    public function testAReaderBehindAWriterThatWaitsForTheOuterReader(): void
    {
        $client = $this->one->client;
        $client->lock('a', shared: true);
        $client->lock('a', shared: true);
        $this->one->php('$client->lock("a", wait: INF);');
        $this->one->awaitWaiters('a', 1);
        $inner = fn () => $client->lock('a', wait: 0.1, shared: true);
        $failure = self::failure(TimeoutException::class, $inner);
        self::assertStringContainsString(self::MISTAKE, $failure->getMessage());
    }

    public static function limits(): array
    {
        return ['maxHold' => [', maxHold: 0.3', ''], 'lock.max_hold' => ['', 'max_hold = 300ms']];
    }

    /** @dataProvider limits */
    public function testAnOuterLockThatEndsByItself(string $argument, string $option): void
    {
        $this->one->reload("[lock]\n$option\n");
        $script = $this->one->php("\$client->lock('a', ttl: 1 $argument);
            \$client->lock('a', wait: INF); echo 'locked';");
        self::assertSame('locked', $script->finish());
    }

    public function testAnOuterLockThatWasLost(): void
    {
        $script = $this->one->php('$client->lock("a"); echo "locked\n"; fgets(STDIN);
            $client->lock("a", wait: INF); echo "again";');
        $script->expect('locked');
        $this->one->rlock('force-unlock', '--now', 'a');
        $other = $this->two->client->lock('a');
        $script->proceed();
        $this->awaitLongWait();
        $other->release();
        self::assertSame('again', $script->finish());
    }

    public static function waits(): array
    {
        return [['3600'], ['INF']];
    }

    /** @dataProvider waits */
    public function testASignalHandlerCanReleaseTheOuterLock(string $wait): void
    {
        $script = $this->one->php('$outer = $client->lock("a");
            pcntl_async_signals(true);
            pcntl_signal(SIGUSR1, fn () => $outer->release());
            (new Rlock\Client(timeout: 60))->lock("a", wait: ' . $wait . '); echo "locked";');
        $this->awaitLongWait();
        $script->signal(SIGUSR1);
        self::assertSame('locked', $script->finish());
    }

    /** The workers of Symfony and Laravel always have signal handlers. */
    public function testSignalHandlersOnlyDelayTheError(): void
    {
        $script = $this->one->php('$client->lock("a"); pcntl_async_signals(true);
            foreach ([0.1, INF] as $wait) {
                try { $client->lock("a", $wait); }
                catch (Rlock\TimeoutException $e) { echo $e->getMessage(), "\n"; }
            }');
        self::assertSame(2, substr_count($script->finish(), self::MISTAKE));
    }

    /** No other fiber runs during a call. */
    public function testTheLockOfASuspendedFiber(): void
    {
        $script = $this->one->php('$fiber = new Fiber(
                fn () => $client->lock("a")->run(fn () => Fiber::suspend()));
            $fiber->start();
            (new Fiber(fn () => $client->lock("a", wait: INF)))->start();');
        self::assertStringContainsString(self::MISTAKE, $script->finish(255));
    }

    /** Returns when a request for "a" has waited for longer than a hopeless one would. */
    private function awaitLongWait(): void
    {
        $waitedMs = fn () => $this->one->client->inspect('a')['waiting'][0]['waited_ms'] ?? 0;
        self::await(fn () => $waitedMs() > 200);
    }
}
