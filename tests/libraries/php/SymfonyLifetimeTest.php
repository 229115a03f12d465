<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\Symfony\RlockStore;
use Rlock\TimeoutException;
use Symfony\Component\Lock\Key;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\CombinedStore;
use Symfony\Component\Lock\Strategy\UnanimousStrategy;

/**
 * Tests locks of Symfony that are not released. tests/libraries/test_drop_ins.c compares the usual
 * cases with RedisStore, and lets their time pass.
 */
final class SymfonyLifetimeTest extends SymfonyStage
{
    private const WEEK = 7 * 86_400;

    public function testTheKeyKnowsTheLifetime(): void
    {
        $lock = $this->here->createLock('a', 1000);
        $lock->acquire();
        self::assertEqualsWithDelta(1000, $lock->getRemainingLifetime(), self::LONG);
        $lock->refresh(300);
        self::assertEqualsWithDelta(300, $lock->getRemainingLifetime(), self::LONG);
        foreach (['default' => 300, 'none' => null] as $name => $ttl) {
            $renewed = $this->here->createLock($name, $ttl);
            $renewed->acquire();
            self::assertNull($renewed->getRemainingLifetime());
        }
    }

    public function testTheDefaultTtlIsRecognizedBehindACombinedStore(): void
    {
        $store = new CombinedStore([new RlockStore($this->one->client)], new UnanimousStrategy());
        $lock = (new LockFactory($store))->createLock('a');
        self::assertTrue($lock->acquire());
        self::assertNull($lock->getRemainingLifetime());
    }

    public function testASecondAcquireWithoutATtlKeepsALifetime(): void
    {
        $lock = $this->here->createLock('a', null);
        $lock->acquire();
        $lock->refresh(1000);
        $lock->acquire();
        self::assertEqualsWithDelta(300, $lock->getRemainingLifetime(), self::LONG);
    }

    public static function endings(): iterable
    {
        $endings = [
            'return' => '',
            'exit in a shutdown function' => 'register_shutdown_function(fn () => exit);',
            'uncaught exception' => 'throw new DomainException();',
            'fatal error' => 'eval("class Exception {}");',
        ];
        foreach ($endings as $name => $code) {
            yield "$name in a script" => [$code, false];
            yield "$name in php-fpm" => [$code, true];
        }
    }

    /** @dataProvider endings */
    public function testALockOutlivesItsRequest(string $ending, bool $isPage): void
    {
        $ttls = ['chosen' => 1000, 'default' => 300, 'long' => 2 * self::WEEK];
        $this->write('page.php', '<?php ' . self::START . '
            foreach (' . var_export($ttls + ['none' => null], true) . ' as $name => $ttl) {
                $kept[$name] = $factory->createLock($name, $ttl, autoRelease: false);
                $kept[$name]->acquire();
                $factory->createLock("dropped-$name", $ttl, autoRelease: false)->acquire();
            }' . $ending);
        if ($isPage) {
            Fpm::response((new Fpm($this, $this->one))->request('page.php'));
        } else {
            $this->one->start('sh', '-c', '"$0" page.php || true', PHP_BINARY)->finish();
        }
        foreach ($ttls as $name => $ttl) {
            $this->assertStaysLocked($name, $ttl);
            $this->assertStaysLocked("dropped-$name", $ttl);
        }
        $this->two->awaitRelease('none');
        $this->two->awaitRelease('dropped-none');
    }

    public function testAKillFreesOnlyALockWithTheDefaultTtl(): void
    {
        $script = $this->script($this->one, '$default = $factory->createLock("default");
            $chosen = $factory->createLock("chosen", 1000);
            echo $default->acquire(), $chosen->acquire(), "\n"; fgets(STDIN);');
        $script->expect('11');
        $script->kill();
        $this->two->awaitRelease('default');
        $this->assertStaysLocked('chosen', 1000);
    }

    public function testTheScriptHasNotNoticedARestartOfTheDaemon(): void
    {
        $script = $this->script($this->one, 'foreach ([300, 1000] as $ttl) {
                ($kept[] = $factory->createLock("kept-$ttl", $ttl, false))->acquire();
            }
            echo "locked\n"; fgets(STDIN);');
        $script->expect('locked');
        $this->one->restartDaemon();
        self::assertSame('', $script->finish());
        $this->assertStaysLocked('kept-300', 300);
        $this->assertStaysLocked('kept-1000', 1000);
    }

    public function testAKeyIsDroppedWhileTheDaemonRestarts(): void
    {
        $script = $this->script($this->one, '$lock = $factory->createLock("a", autoRelease: false);
            echo $lock->acquire(), "\n"; fgets(STDIN); unset($lock); fgets(STDIN);');
        $script->expect('1');
        $this->one->killDaemonDuring($script->proceed(...));
        $this->one->startDaemon();
        $this->assertStaysLocked('a', 300);
    }

    public function testAForkedChildLeavesALifetimeAlone(): void
    {
        $script = $this->script($this->one, 'foreach (["a" => 300, "b" => 1000] as $name => $ttl) {
                ($locks[] = $factory->createLock($name, $ttl, false))->acquire();
            }
            if (pcntl_fork() === 0) { unset($locks); exit; }
            pcntl_wait($status);
            foreach ($locks as $lock) { echo $lock->isAcquired(); $lock->release(); }');
        self::assertSame('11', $script->finish());
        $this->two->awaitRelease('a');
        $this->two->awaitRelease('b');
    }

    public static function collections(): array
    {
        return [
            'the garbage collector' => ['unset($owners, $owner); gc_collect_cycles();'],
            'the end of the script' => [''],
            'an exit in a shutdown function' => ['register_shutdown_function(fn () => exit);'],
        ];
    }

    /**
     * PHP calls these destructors in the order of its tables, in which a later object can reuse an
     * earlier place. The spare objects provide such places.
     *
     * @dataProvider collections
     */
    public function testDestructorsStillHaveTheirLockAndReleaseIt(string $collection): void
    {
        $script = $this->script($this->one, 'class Owner {
                public $self;
                function __construct(public $lock) { $this->self = $this; }
                function __destruct() { echo (int) $this->lock->isAcquired(); }
            }
            $spares = array_map(fn () => new stdClass(), range(1, 100));
            foreach (["a" => 300, "b" => 1000] as $name => $ttl) {
                $owners[] = new Owner($factory->createLock($name, $ttl, autoRelease: false));
                $owners[] = $owner = new stdClass();
                [$owner->self, $owner->lock] = [$owner, $factory->createLock("auto-$name", $ttl)];
            }
            unset($spares);
            gc_collect_cycles();
            foreach ($owners as $owner) { $owner->lock->acquire(); }' . $collection);
        self::assertSame('11', $script->finish());
        $this->two->awaitRelease('auto-a');
        $this->two->awaitRelease('auto-b');
        $this->assertStaysLocked('a', 300);
        $this->assertStaysLocked('b', 1000);
    }

    public function testACollectedKeyLeavesItsLockToExpire(): void
    {
        $owner = new \stdClass();
        [$owner->self, $owner->lock] = [$owner, $this->here->createLock('a', autoRelease: false)];
        $owner->lock->acquire();
        unset($owner);
        gc_collect_cycles();
        $this->assertStaysLocked('a', 300);
    }

    /** The trace of an exception would have the Key of the call that reads the notification. */
    public function testTheLossOfAnotherLockDoesNotKeepAKeyAlive(): void
    {
        $script = $this->script($this->one, 'ini_set("zend.exception_ignore_args", "0");
            $lost = $factory->createLock("lost");
            echo $lost->acquire(), "\n"; fgets(STDIN);
            echo $factory->createLock("a", autoRelease: false)->acquire(), "\n"; fgets(STDIN);');
        $script->expect('1');
        $this->one->rlock('force-unlock', 'lost');
        $script->proceed();
        $script->expect('1');
        $this->assertStaysLocked('a', 300);
    }

    public function testAKeyKeepsItsLockAfterSymfonysLockIsGone(): void
    {
        $key = new Key('a');
        $this->here->createLockFromKey($key, 1000, autoRelease: false)->acquire();
        $this->here->createLockFromKey($key)->release();
        $this->two->awaitRelease('a');
    }

    public function testDroppedLocksCountForNoLimitAndNeedNoMemory(): void
    {
        $this->one->reload("[limits]\nheld_per_connection = 10\n");
        $script = $this->script($this->one, 'foreach (range(1, 600) as $n) {
                $factory->createLock("mail/$n", $n % 2 ? 300 : 1000, false)->acquire() || exit(1);
                $before = $n === 100 ? memory_get_usage() : $before ?? 0;
            }
            echo memory_get_usage() - $before;');
        self::assertLessThan(5000, (int) $script->finish());
        $this->assertStaysLocked('mail/1', 300);
    }

    /** A read lock cannot be handed over, and neither can a lock whose Key is kept. */
    public function testExpiredLocksCountForNoLimitAndNeedNoMemory(): void
    {
        $this->one->reload("[limits]\nheld_per_connection = 10\n");
        $script = $this->script($this->one, '$store = new Rlock\Symfony\RlockStore();
            foreach (range(1, 100) as $n) {
                $key = new Symfony\Component\Lock\Key("mail/$n");
                $n % 2 ? $store->save($key) : $store->saveRead($key);
                $store->putOffExpiration($key, 0.005);
                usleep(6000);
                $before = $n === 10 ? memory_get_usage() : $before ?? 0;
            }
            echo memory_get_usage() - $before;');
        self::assertLessThan(20_000, (int) $script->finish());
    }

    public function testADroppedReadLockIsNotTheCallersMistake(): void
    {
        $this->here->createLock('a', autoRelease: false)->acquireRead();
        $wait = fn () => $this->one->client->lock('a', wait: 0.2);
        $refusal = self::failure(TimeoutException::class, $wait);
        self::assertStringNotContainsString('this process', $refusal->getMessage());
    }

    public function testARefusedCooldownIsLogged(): void
    {
        $this->one->reload("[limits]\nmemory_per_user = 1m\n");
        $script = $this->script($this->one, 'ini_set("error_log", "warnings");
            for ($n = 0; $n < 10_000 && !file_exists("warnings"); $n++) {
                $factory->createLock(str_repeat("k", 400) . $n, autoRelease: false)->acquire();
            }');
        $script->finish();
        self::assertStringContainsString('memory_per_user', implode($this->lines('warnings')));
    }

    /** Checks that no process holds the key any more, and that it is locked for about that long. */
    private function assertStaysLocked(string $key, int $seconds): void
    {
        $remainingMs = fn () => $this->two->client->inspect($key)['lease']['remaining_ms'] ?? 0;
        self::await(fn () => $this->one->client->inspect($key)['state'] !== 'held');
        self::assertTrue($this->two->isTaken($key), "$key is free");
        self::await(fn () => abs($remainingMs() / 1000 - $seconds) < self::LONG);
    }
}
