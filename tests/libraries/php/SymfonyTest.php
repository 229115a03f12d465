<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\Symfony\RlockStore;
use Symfony\Component\Lock\Exception\LockAcquiringException;
use Symfony\Component\Lock\Exception\LockConflictedException;
use Symfony\Component\Lock\Exception\UnserializableKeyException;
use Symfony\Component\Lock\Key;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

/** Tests the store with Symfony's real LockFactory, also beside Symfony's RedisStore. */
final class SymfonyTest extends SymfonyStage
{
    public static function modes(): array
    {
        return [
            'write' => ['acquire', 'acquireRead', 'from a write to a read lock'],
            'read' => ['acquireRead', 'acquire', 'from a read to a write lock'],
        ];
    }

    /** Effect of RlockStore(client) */
    public function testWritersExcludeAllAndReadersOnlyWriters(): void
    {
        [$first, $second] = [$this->here->createLock('a'), $this->there->createLock('a')];
        self::assertTrue($first->acquire());
        self::assertTrue($first->acquire());
        self::assertSame('held', $this->one->client->inspect('a')['state']);
        self::assertFalse($this->here->createLock('a')->acquire());
        self::assertFalse($second->acquireRead());
        self::assertSame([true, false], [$first->isAcquired(), $second->isAcquired()]);
        $first->release();
        $this->two->awaitRelease('a');
        self::assertTrue($second->acquireRead());
        self::assertFalse($first->acquire());
        self::assertTrue($first->acquireRead());
        unset($first, $second);
        $this->two->awaitRelease('a');
    }

    /** @dataProvider modes */
    public function testABlockedProcessQueues(string $acquire): void
    {
        $held = $this->two->client->lock('a');
        $script = $this->script($this->one, "\$lock = \$factory->createLock('a');
            echo json_encode(\$lock->$acquire(true)), PHP_EOL; fgets(STDIN);");
        $this->one->awaitWaiters('a', 1);
        $held->release();
        $script->expect('true');
        self::assertSame($acquire === 'acquireRead', $this->there->createLock('a')->acquireRead());
        $script->kill();
        $this->two->awaitRelease('a');
    }

    /** @dataProvider modes */
    public function testAChangeOfTheModeIsRefused(string $first, string $other, string $text): void
    {
        $lock = $this->here->createLock('a');
        $lock->$first();
        foreach ([false, true] as $blocking) {
            $change = fn () => $lock->$other($blocking);
            $failure = self::failure(LockAcquiringException::class, $change);
            self::assertStringContainsString($text, $failure->getPrevious()->getMessage());
        }
        self::assertTrue($lock->isAcquired());
        $lock->release();
        self::assertTrue($lock->$other());
    }

    /** @dataProvider modes */
    public function testANestedLockNamesTheMistake(string $outer, string $inner): void
    {
        $script = $this->script($this->one, "\$lock = \$factory->createLock('a'); \$lock->$outer();
            try { \$factory->createLock('a')->$inner(true); }
            catch (" . LockConflictedException::class . ' $e) { echo $e->getMessage(), "\n"; }
            echo json_encode($lock->isAcquired());');
        self::assertStringEndsWith('locks are not reentrant [key "a"]', $script->line());
        self::assertSame('true', $script->finish());
    }

    public function testAKeyCannotLeaveItsProcess(): void
    {
        $key = new Key('a');
        $this->here->createLockFromKey($key, autoRelease: false)->acquire();
        self::failure(UnserializableKeyException::class, fn () => serialize($key));
    }

    public function testALostLockIsReportedAndPassedOn(): void
    {
        $lock = $this->here->createLock('a');
        $notices = [
            fn () => self::failure(LockConflictedException::class, $lock->refresh(...)),
            fn () => self::assertFalse($lock->isAcquired()),
            $lock->release(...),
        ];
        foreach ($notices as $notice) {
            self::assertTrue($lock->acquire());
            $this->one->rlock('force-unlock', 'a');
            $notice();
            $this->two->awaitRelease('a');
        }
    }

    public function testErrorsNameTheResource(): void
    {
        $lock = $this->here->createLock('a "b"');
        $lock->acquire();
        $change = self::failure(LockAcquiringException::class, $lock->acquireRead(...));
        self::assertStringContainsString('"a \"b\""', $change->getPrevious()->getMessage());
        $this->one->rlock('force-unlock', 'a "b"');
        $loss = self::failure(LockConflictedException::class, $lock->refresh(...));
        self::assertStringEndsWith(' [key "a \"b\""]', $loss->getMessage());
        $unlocked = self::failure(LockConflictedException::class, $lock->refresh(...));
        self::assertSame('"a \"b\"" is not locked', $unlocked->getMessage());
    }

    public function testARefusalByAnotherProgramsKeySaysSo(): void
    {
        $this->start(['redis-cli', '-s', 'redis.sock', 'SET', 'a', 'data'])->finish();
        $save = fn () => (new RlockStore($this->one->client))->save(new Key('a'));
        $refusal = self::failure(LockConflictedException::class, $save);
        self::assertStringContainsString('held by another program', $refusal->getMessage());
    }

    public function testAnOutageIsNotATakenLock(): void
    {
        $this->redis->kill();
        foreach (['acquire', 'acquireRead'] as $acquire) {
            $lock = $this->here->createLock('a');
            self::failure(LockAcquiringException::class, $lock->$acquire(...));
        }
    }

    public static function outages(): array
    {
        return ['Redis is dead' => [SIGKILL], 'Redis is silent' => [SIGSTOP]];
    }

    /** @dataProvider outages */
    public function testAnOutageEndsEveryWait(int $signal): void
    {
        $this->one->client->lock('here');
        $this->two->client->lock('there');
        $wait = fn (string $key) => array_map(
            fn (string $acquire) => $this->script($this->one, "\$start = hrtime(true);
                try { \$factory->createLock('$key')->$acquire(true); }
                catch (" . LockAcquiringException::class . ') {
                    echo hrtime(true) - $start >= 3e9 ? "failed\n" : "too early\n"; }'),
            ['acquire', 'acquireRead'],
        );
        $scripts = [...$wait('here'), ...$wait('there')];
        $this->one->awaitWaiters('here', 2);
        $this->one->awaitWaiters('there', 2);
        $this->redis->signal($signal);
        foreach ([...$scripts, ...$wait('free')] as $script) {
            $script->expect('failed');
        }
    }

    /** The test plays the daemon, whose refusals it can then order freely. */
    public function testHiccupsStallsAndRestartsDoNotEndAWait(): void
    {
        $server = $this->one->replaceDaemon();
        $script = $this->script($this->one, '$lock = $factory->createLock("a", null);
            echo $lock->acquire(true), "\n"; fgets(STDIN);');
        $connection = stream_socket_accept($server, self::LONG);
        $answer = function (array $reply) use (&$connection): void {
            do {
                $request = json_decode(fgets($connection));
            } while ($request->method !== 'lock');
            fwrite($connection, json_encode(['id' => $request->id] + $reply) . "\n");
        };
        $data = ['reason' => 'unavailable', 'last_error' => 'text'];
        $hiccup = ['error' => ['message' => '', 'data' => $data]];
        $stall = ['error' => ['message' => '', 'data' => $data + ['stall' => ['text' => '']]]];

        $answer($hiccup);
        for ($end = hrtime(true) + 3.1e9; hrtime(true) < $end;) {
            $answer($stall);
        }
        $answer($hiccup);
        fclose($connection);
        $connection = stream_socket_accept($server, self::LONG);
        $validity = ['ttl_ms' => 30_000, 'valid_until_ms' => 9, 'valid_for_ms' => 9];
        $answer(['result' => ['fence' => 7, 'fences' => ['a' => 7]] + $validity]);
        $script->expect('1');
    }

    public function testAWaiterKeepsItsPlaceWhileRedisWorks(): void
    {
        $held = $this->one->client->lock('a');
        $script = $this->script($this->one, 'echo $factory->createLock("a")->acquire(true);');
        $this->one->awaitWaiters('a', 1);
        self::await(fn () => $this->one->client->inspect('a')['waiting'][0]['waited_ms'] > 4000);
        $held->release();
        self::assertSame('1', $script->finish());
    }

    public function testADestructorReleasesWhileTheDaemonRestarts(): void
    {
        $script = $this->script($this->one, '$lock = $factory->createLock("a"); $lock->acquire();
            echo "locked\n"; fgets(STDIN); unset($lock); fgets(STDIN);');
        $script->expect('locked');
        $this->one->killDaemonDuring($script->proceed(...));
        $this->one->startDaemon();
        $this->two->awaitRelease('a');
        self::assertSame('', $script->finish());
    }

    public function testAForkedChildDoesNotShareALock(): void
    {
        $script = $this->script($this->one, '
            $locks = array_map($factory->createLock(...), ["a", "b", "c"]);
            array_map(fn ($lock) => $lock->acquire(), $locks);
            if (pcntl_fork() === 0) {
                $locks[0]->release();
                exit(json_encode([$locks[1]->acquire(), $locks[1]->isAcquired()]));
            }
            pcntl_wait($status);
            echo json_encode(array_map(fn ($lock) => $lock->isAcquired(), $locks));');
        self::assertSame('[false,false][true,true,true]', $script->finish());
    }

    /** @dataProvider modes */
    public function testTheTwoStoresExcludeEachOther(string $acquire): void
    {
        self::needRedisExtension();
        $redis = new \Redis();
        $redis->connect("$this->directory/redis.sock");
        $old = (new LockFactory(new RedisStore($redis)))->createLock('a');
        $new = $this->here->createLock('a');

        self::assertTrue($old->$acquire());
        self::assertSame([false, false], [$new->acquire(), $new->acquireRead()]);
        $old->release();
        self::assertTrue($new->$acquire());
        self::assertSame([false, false], [$old->acquire(), $old->acquireRead()]);
        self::assertTrue($new->isAcquired());
    }

    public function testTheRealKeyHasThePrefixOfTheConnection(): void
    {
        self::needRedisExtension();
        $redis = new \Redis();
        $redis->connect("$this->directory/redis.sock");
        $redis->setOption(\Redis::OPT_PREFIX, 'db_');
        $old = (new LockFactory(new RedisStore($redis)))->createLock('invoice-7');
        self::assertTrue($old->acquire());

        self::assertSame("db_invoice-7\n", $this->findRealKey('*invoice-7'));
        self::assertStringContainsString('free', $this->one->rlock('show', 'invoice-7'));
        self::assertStringContainsString('held', $this->one->rlock('show', 'db_invoice-7'));
        self::assertFalse($this->here->createLock('db_invoice-7')->acquire());
    }

    /** Our side locks again without a pause, which is the worst case for a store that polls. */
    public function testTheTwoStoresBothGetTurns(): void
    {
        self::needRedisExtension();
        $loop = '$lock = $factory->createLock("a");
            while ($lock->acquire(true)) {
                file_put_contents("turns", "begin $side\n", FILE_APPEND);
                usleep($holdUs);
                file_put_contents("turns", "end $side\n", FILE_APPEND);
                $lock->release();
                usleep($pauseUs);
            }';
        $this->script($this->two, '$redis = new Redis(); $redis->connect(getcwd() . "/redis.sock");
            $factory = new Symfony\Component\Lock\LockFactory(
                new Symfony\Component\Lock\Store\RedisStore($redis));
            [$side, $holdUs, $pauseUs] = ["old", 150_000, 150_000];' . $loop);
        self::await(fn () => $this->lines('turns'));
        $this->script($this->one, '[$side, $holdUs, $pauseUs] = ["new", 10_000, 0];' . $loop);

        self::await(fn () => substr_count(implode($this->lines('turns')), 'end newbegin old') >= 3);
        $overlaps = preg_replace('/begin (\w+)(end \1|$)/', '', implode($this->lines('turns')));
        self::assertSame('', $overlaps);
    }

    public function testTheExample(): void
    {
        $work = 'function createInvoice($number) { echo "$number\n"; fgets(STDIN); }';
        $code = $work . self::example('php-symfony') . 'createInvoice(0);';
        $script = $this->script($this->one, $code);
        $script->expect('7');
        self::assertTrue($this->two->isTaken('shop:production:invoice-7'));
        $script->proceed();
        $script->expect('0');
        $this->two->awaitRelease('shop:production:invoice-7');
    }

    public function testTheExamplesSurviveAnOutageLikeRedisStore(): void
    {
        self::needRedisExtension();
        $this->writeApplication();
        $redis = new \Redis();
        $redis->connect("$this->directory/redis.sock");
        $own = (new LockFactory(new RedisStore($redis)))->createLock('own');
        $this->holdThroughOutage(function () use ($own): void {
            $own->acquire();
            $this->application('prod')->expect('invoice 7');
            $this->script($this->one, self::example('php-symfony') . 'function createInvoice() {
                $lock = $GLOBALS["factory"]->createLock("not-blocking");
                echo $lock->acquire(), "\n"; fgets(STDIN); }')->expect('1');
        });
        $keys = ['own', 'shop:prod:invoice-7', 'shop:production:invoice-7', 'not-blocking'];
        self::assertSame($keys, array_filter($keys, $this->two->isTaken(...)));
    }

    public static function ttls(): array
    {
        return ['its own' => [70.5, 70_500], "the daemon's" => [null, 3_600_000]];
    }

    /**
     * Effect of RlockStore(ttl)
     *
     * @dataProvider ttls
     */
    public function testTheTtlOfAStore(?float $ttl, int $expectedMs): void
    {
        $factory = new LockFactory(new RlockStore($this->one->client, $ttl));
        foreach (['a' => false, 'b' => true] as $key => $blocking) {
            $lock = $factory->createLock($key);
            $lock->acquire($blocking);
            self::assertSame($expectedMs, $this->one->client->inspect($key)['lease']['ttl_ms']);
        }
    }

    public function testAServiceOfAnApplicationLocksForItsEnvironment(): void
    {
        $this->writeApplication();
        $this->application('prod')->expect('invoice 7');
        self::assertTrue($this->two->isTaken('shop:prod:invoice-7'));
        $this->application('prod', 'APP_RUNTIME_ENV=staging')->expect('invoice 7');
        self::assertTrue($this->two->isTaken('shop:staging:invoice-7'));
    }

    /** Messenger's deduplication sends an acquired key of that factory along with its message. */
    public function testTheDefaultFactoryOfAnApplicationIsUntouched(): void
    {
        self::needRedisExtension();
        $this->writeApplication();
        $application = $this->application('prod', "LOCK_DSN=redis://$this->directory/redis.sock");
        $application->expect('invoice 7');
        $key = unserialize($application->finish());
        self::assertTrue($this->two->isTaken('message'));
        $redis = new \Redis();
        $redis->connect("$this->directory/redis.sock");
        (new LockFactory(new RedisStore($redis)))->createLockFromKey($key)->release();
        $this->two->awaitRelease('message');
    }

    public function testTheTestEnvironmentNeedsNoDaemon(): void
    {
        $this->writeApplication();
        $this->one->daemon->kill();
        $this->application('test')->expect('invoice 7');
    }

    private function writeApplication(): void
    {
        $bundle = 'Symfony/Bundle/FrameworkBundle/autoload.php';
        self::needLibrary('php-symfony-framework-bundle', $bundle);
        self::needLibrary('php-symfony-yaml', 'Symfony/Component/Yaml/autoload.php');
        $services = self::example('php-symfony-services') . self::example('php-symfony-test');
        $this->write('config/services.yaml', $services);
        $this->write('Invoices.php', '<?php ' . self::example('php-symfony-service'));
    }

    private function application(string $environment, string ...$variables): Process
    {
        $program = [PHP_BINARY, __DIR__ . '/programs/symfony_app.php', $environment];
        return $this->one->start('env', 'LOCK_DSN=in-memory', ...$variables, ...$program);
    }
}
