<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\Client;
use Rlock\Lock;
use Rlock\LostException;
use Rlock\RlockException;
use Rlock\TimeoutException;
use Rlock\UnavailableException;

/** Tests what each argument does, as the other host sees it. */
final class ArgumentsTest extends Stage
{
    public static function methods(): array
    {
        return ['lock' => ['lock'], 'tryLock' => ['tryLock']];
    }

    /**
     * Effect of Client.runJob(key, work, oncePer, overdue, onSuccess, ttl, maxHold, note)
     * Effect of Lock.runAsJob(work)
     */
    public function testTermsOfAJob(): void
    {
        $client = $this->one->client;
        $options = ['oncePer' => 86_400, 'overdue' => 90_000.5, 'onSuccess' => true];
        $fail = fn () => $client->runJob('a', fn () => throw new \DomainException(), ...$options);
        self::failure(\DomainException::class, $fail);
        $work = function () use ($client): void {
            $state = $client->inspect('a');
            self::assertSame([70_500, 'x'], [$state['lease']['ttl_ms'], $state['holder']['note']]);
        };
        self::assertTrue($client->runJob('a', $work, ...$options, ttl: 70.5, note: 'x'));
        self::assertSame(90_000_500, $this->two->awaitJob('a', 'ok')['overdue_ms']);
        self::assertEqualsWithDelta(11.5, $client->inspect('a')['at_least_ms'] / 3_600_000, 1);

        $hang = fn (Lock $lock) => self::await(fn () => !$lock->isValid());
        $run = fn () => $client->runJob('short', $hang, 86_400, maxHold: 0.05);
        self::assertSame('max_hold', self::failure(LostException::class, $run)->data['why']);
    }

    /** Effect of Lock.refuseGenerator(result) */
    public function testRunRefusesAGeneratorAndReleasesTheLock(): void
    {
        $generator = fn () => yield self::fail('the generator has run');
        foreach ([$generator, fn () => $generator()] as $work) {
            $run = fn () => $this->one->client->lock('a')->run($work);
            $refusal = self::failure(\LogicException::class, $run);
            self::assertStringContainsString('generator', $refusal->getMessage());
            $this->two->awaitRelease('a');
        }
    }

    /** Effect of Lock.keepFor(seconds, isLifetime) */
    public function testOnlyALifetimeEndsALockThatIsKept(): void
    {
        $this->one->client->lock('renewed')->keepFor(0.01, isLifetime: false);
        $this->one->client->lock('long')->keepFor(3600, isLifetime: true);
        $this->one->client->lock('short')->keepFor(0.2, isLifetime: true);
        $this->two->awaitRelease('short');
        self::assertTrue($this->two->isTaken('renewed') && $this->two->isTaken('long'));
    }

    /** Effect of Lock.awaitRelease(isStopping) */
    public function testAStoppingCallerEndsTheWaitOfARelease(): void
    {
        $script = $this->one->php('ini_set("error_log", "/dev/null");
            eval("namespace Rlock\Internal; function hrtime() { return ahead() + \hrtime(true); }");
            function ahead() { return $GLOBALS["ahead"] ?? 0; }
            $lock = (new Rlock\Client(timeout: 0.1))->lock("a", wait: 60);
            echo "locked\n"; fgets(STDIN);
            $lock->release();
            [$ahead, $calls] = [8e9, 0];
            $lock->awaitRelease(fn () => ++$GLOBALS["calls"] === 3);
            echo $calls;');
        $script->expect('locked');
        $this->one->daemon->kill();
        self::assertSame('3', $script->finish());
    }

    /**
     * Effect of Client.lock(key, ttl, note, atLeast, maxHold, wanted)
     * Effect of Client.tryLock(key, ttl, note, atLeast, maxHold, wanted)
     * Effect of Client.inspect(key)
     * Effect of Client.isHeld(key)
     *
     * @dataProvider methods
     */
    public function testTermsOfAnExclusiveLock(string $method): void
    {
        $lock = $this->one->client->$method('a', ttl: 12.5, note: 'é "x"');
        $state = $this->one->client->inspect('a');
        self::assertSame($lock->fence, $state['fence']);
        self::assertSame(12500, $state['lease']['ttl_ms']);
        self::assertSame('é "x"', $state['holder']['note']);

        $this->one->client->$method('rests', atLeast: 60)->release();
        self::assertTrue($this->two->isTaken('rests'));
        self::assertSame([true, false], array_map($this->two->client->isHeld(...), ['a', 'rests']));

        $short = $this->one->client->$method('short', maxHold: 0.05);
        self::await(fn () => !$short->isValid());
        $loss = self::failure(LostException::class, $short->check(...));
        self::assertSame('max_hold', $loss->data['why']);

        $polite = $this->one->client->$method('b', wanted: true);
        self::assertFalse($polite->isWanted());
        $this->two->php('$client->lock("a", wait: INF);');
        $this->two->awaitWaiters('a', 1);
        $this->two->php('$client->lock("b", wait: INF);');
        self::await($polite->isWanted(...));
        self::assertFalse($lock->isWanted());
    }

    /**
     * Effect of Client.lock(shared, limit, permits)
     * Effect of Client.tryLock(shared, limit, permits)
     *
     * @dataProvider methods
     */
    public function testKindsOfLocks(string $method): void
    {
        $this->one->client->$method('map', shared: true);
        self::assertNotNull($this->two->client->tryLock('map', shared: true));
        self::assertTrue($this->two->isTaken('map'));

        $this->one->client->$method('cards', limit: 3, permits: 2);
        self::assertNotNull($this->two->client->tryLock('cards', limit: 3));
        self::assertNull($this->two->client->tryLock('cards', limit: 3));

        $both = $this->one->client->$method([5 => 'right', 'x' => 'left']);
        self::assertSame(['left', 'right'], array_keys($both->fences));
        self::assertSame($both->fences['left'], $both->fence);
        self::assertNull($this->two->client->tryLock(['free', 'right']));
        $this->one->awaitRelease('free');
    }

    /** Effect of Client.lock(wait) */
    public function testWait(): void
    {
        $this->two->configure("[lock]\nwait = forever\n");
        $this->two->restartDaemon();
        $this->one->client->lock('a');
        $start = hrtime(true);
        $lock = fn () => $this->two->client->lock('a', wait: 0.05);
        $failure = self::failure(TimeoutException::class, $lock);
        self::assertGreaterThanOrEqual(0.045, (hrtime(true) - $start) / 1e9);
        self::assertSame(getmypid(), $failure->data['holder']['pid']);
    }

    /** Effect of Client.lock(failFast) */
    public function testFailFast(): void
    {
        $this->redis->kill();
        $lock = fn (...$options) => self::failure(
            UnavailableException::class,
            fn () => $this->one->client->lock('a', ...$options),
        );
        self::assertSame('timeout', $lock(wait: 0.05)->reason);
        self::assertSame('unavailable', $lock(wait: self::LONG, failFast: true)->reason);
    }

    /** Effect of Client.lockUnlessOutage(key, shared, ttl) */
    public function testTheLockOfTheAdapters(): void
    {
        $this->one->client->lockUnlessOutage('a', shared: true);
        $this->one->client->lockUnlessOutage('b', shared: false, ttl: 70.5);
        self::assertSame(70_500, $this->one->client->inspect('b')['lease']['ttl_ms']);
        self::assertSame('shared', $this->two->client->inspect('a')['mode']);
        self::assertSame('exclusive', $this->two->client->inspect('b')['mode']);
    }

    /** Effect of Client(socket, timeout) */
    public function testWithoutADaemon(): void
    {
        $client = new Client("$this->directory/none", timeout: 5.5);
        $start = hrtime(true);
        $failure = self::failure(UnavailableException::class, fn () => $client->lock('a', INF));
        self::assertGreaterThanOrEqual(5.5, (hrtime(true) - $start) / 1e9); // the default is 5
        self::assertStringContainsString("$this->directory/none: No such", $failure->getMessage());
    }

    /** Effect of Lock.refresh(ttl, note) */
    public function testRefresh(): void
    {
        $this->one->client->lock('a', note: 'old')->refresh(ttl: 7, note: 'new');
        $state = $this->one->client->inspect('a');
        self::assertSame([7000, 'new'], [$state['lease']['ttl_ms'], $state['holder']['note']]);
    }

    /** Effect of Lock.run(work) */
    public function testRun(): void
    {
        $client = $this->one->client;
        self::assertTrue($client->lock('a')->run(fn (Lock $lock) => $this->two->isTaken('a')));
        $this->two->awaitRelease('a');

        $lose = fn () => $this->one->rlock('force-unlock', 'a');
        self::failure(LostException::class, fn () => $client->lock('a')->run($lose));
        $this->two->awaitRelease('a');

        $loseAndFail = fn () => throw new \DomainException($lose());
        self::failure(\DomainException::class, fn () => $client->lock('a')->run($loseAndFail));
        $this->two->awaitRelease('a');
    }

    public function testABadArgumentIsNamedAndHarmsNoOtherLock(): void
    {
        $held = $this->one->client->lock('held');
        $refusals = [
            ['key must', ['key' => '']],
            ['key must', ['key' => "a\nb"]],
            ['NUL', ['key' => "a\0b"]],
            ['512', ['key' => str_repeat('k', 513)]],
            ['limits.line', ['key' => str_repeat('k', 1 << 20)]],
            ['UTF-8', ['key' => "caf\xe9"]],
            ['keys must', ['key' => []]],
            ['wait must be 0 or more', ['wait' => -1]],
            ['wait must be 0 or more', ['wait' => NAN]],
            ['wait must be from 0 to', ['wait' => PHP_INT_MAX]],
            ['wait must be from 0 to', ['wait' => PHP_FLOAT_MAX]],
            ['ttl must be from 0.1 to 86400 seconds', ['ttl' => 0]],
            ['ttl must be from 0.1 to 86400 seconds', ['ttl' => INF]],
            ['atLeast must be from', ['atLeast' => 1e7]],
            ['atLeast', ['atLeast' => 1, 'shared' => true]],
            ['shared', ['limit' => 2, 'shared' => true]],
            ['limit must', ['limit' => 0]],
        ];
        foreach ($refusals as [$text, $arguments]) {
            $lock = fn () => $this->one->client->lock(...$arguments + ['key' => 'a']);
            $failure = self::failure(RlockException::class, $lock);
            self::assertStringContainsString($text, $failure->getMessage());
        }
        self::assertTrue($held->isValid());

        $client = new Client('/' . str_repeat('d', 107));
        $failure = self::failure(RlockException::class, fn () => $client->lock('a'));
        self::assertStringContainsString('107 bytes', $failure->getMessage());
        self::failure(RlockException::class, fn () => new Client(timeout: 0));
    }
}
