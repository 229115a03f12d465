<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\Client;
use Rlock\LostException;
use Rlock\RlockException;
use Rlock\TimeoutException;
use Rlock\UnavailableException;

/** Tests that errors and lock objects say which lock they are about. */
final class MessagesTest extends Stage
{
    public function testAFailureToAcquireNamesTheKey(): void
    {
        $this->two->client->lock('order/7');
        $here = $this->one->client;
        $failures = [
            [TimeoutException::class, fn ($key) => $here->lock($key, wait: 0)],
            [TimeoutException::class, fn ($key) => $here->lock([$key], wait: 0.01)],
            [RlockException::class, fn ($key) => $here->lock($key, wait: -1)],
            [RlockException::class, fn ($key) => $here->tryLock($key, limit: 0)],
        ];
        foreach ($failures as [$class, $call]) {
            $failure = self::failure($class, fn () => $call('order/7'));
            self::assertNames('[key "order/7"]', 'order/7', $failure);
        }
    }

    public function testARefusalByAnotherProgramsKeySaysSo(): void
    {
        $this->start(['redis-cli', '-s', 'redis.sock', 'SET', 'a', 'data'])->finish();
        foreach ([0, 0.05] as $wait) {
            $lock = fn () => $this->one->client->lock('a', $wait);
            $refusal = self::failure(TimeoutException::class, $lock);
            self::assertStringContainsString('held by another program', $refusal->getMessage());
            self::assertTrue($refusal->data['foreign']);
        }
        $job = $this->one->php('ini_set("error_log", "log"); $client->runJob("a", time(...), 3600);
            echo file_get_contents("log");');
        self::assertStringContainsString('held by another program', $job->finish());
    }

    public function testAFailureToConnectHasTheKeyInItsData(): void
    {
        $nowhere = new Client("$this->directory/none.sock", 0.01);
        $forSymfony = fn ($key) => $nowhere->lockUnlessOutage($key, false);
        $calls = [$nowhere->lock(...), $nowhere->tryLock(...), $nowhere->inspect(...), $forSymfony];
        foreach ($calls as $call) {
            $failure = self::failure(UnavailableException::class, fn () => $call('order/7'));
            self::assertSame('order/7', $failure->data['key']);
        }
    }

    public function testAFailureOfAHeldLockNamesTheKeyOnce(): void
    {
        $lock = $this->one->client->lock('a');
        $refusal = self::failure(RlockException::class, fn () => $lock->refresh(ttl: 0));
        self::assertNames('[key "a"]', 'a', $refusal);
        $this->one->rlock('force-unlock', 'a');
        $calls = [$lock->check(...), $lock->refresh(...), $lock->release(...), $lock->check(...)];
        foreach ([...$calls, fn () => $lock->run(fn () => null)] as $call) {
            self::assertNames('[key "a"]', 'a', self::failure(LostException::class, $call));
        }
    }

    public function testSeveralKeys(): void
    {
        $client = $this->one->client;
        $this->two->client->lock('c');
        $refusal = self::failure(TimeoutException::class, fn () => $client->lock(['c', 'b'], 0));
        self::assertNames('[keys "c", "b"]', 'c', $refusal);

        $lock = $client->lock(range('k', 'q'));
        $list = '[keys "k", "l", "m", "n", "o", and 2 more]';
        $refusal = self::failure(RlockException::class, fn () => $lock->refresh(ttl: -1));
        self::assertNames($list, 'k', $refusal);
        $this->one->rlock('force-unlock', 'p');
        self::assertNames($list, 'p', self::failure(LostException::class, $lock->release(...)));
    }

    public function testAnyKeyStaysText(): void
    {
        $keys = [
            '"é \"x\"\n\u001b"' => "é \"x\"\n\e",
            "\"caf\u{fffd}\"" => "caf\xe9",
            '"' . str_repeat('k', 512) . '..."' => str_repeat('k', 9999),
            '7' => 7,
        ];
        foreach ($keys as $quoted => $key) {
            $lock = fn () => $this->one->client->lock([$key]);
            self::assertNames("[key $quoted]", $key, self::failure(RlockException::class, $lock));
        }
    }

    public function testTheErrorOfASignalHandlerKeepsItsOwnKey(): void
    {
        $this->two->client->lock(['a', 'b']);
        $script = $this->one->php('pcntl_async_signals(true);
            pcntl_signal(SIGUSR1, fn () => $client->lock("b", wait: 0));
            try { $client->lock("a", wait: INF); }
            catch (Exception $e) { echo $e->getMessage(); }');
        $this->one->awaitWaiters('a', 1);
        $script->signal(SIGUSR1);
        self::assertMatchesRegularExpression('/\A[^[]* \[key "b"]\z/', $script->finish());
    }

    /** Any call can read the notification, but the trace must lead to the work that has failed. */
    public function testALossHasTheTraceOfTheCallThatReportsIt(): void
    {
        $lock = $this->one->client->lock('a');
        $this->one->rlock('force-unlock', 'a');
        $this->one->client->inspect('b');
        foreach (['check', 'release'] as $method) {
            $loss = self::failure(LostException::class, $lock->$method(...));
            self::assertContains($method, array_column($loss->getTrace(), 'function'));
            self::assertSame('forced', $loss->data['why']);
        }
    }

    public function testALockShowsItsKeysAndItsStateWithoutTheDaemon(): void
    {
        $keys = [['b', '7'], 'c', 'd'];
        [$held, $lost, $released] = array_map($this->one->client->lock(...), $keys);
        $this->one->rlock('force-unlock', 'c');
        $released->release();
        $this->one->daemon->signal(SIGSTOP);
        $texts = [
            "Rlock\\Lock [keys \"b\", \"7\"]: held, fencing token $held->fence",
            'Rlock\Lock [key "c"]: lost',
            'Rlock\Lock [key "d"]: released',
        ];
        self::assertSame($texts, ["$held", "$lost", "$released"]);
        $dump = preg_replace('/\s+/', ' ', print_r($lost, true));
        self::assertStringContainsString('[keys] => Array ( [0] => c ) [state] => lost', $dump);
    }

    public function testAChildShowsThatALockIsNotItsOwn(): void
    {
        $script = $this->one->php('$lock = $client->lock("a");
            pcntl_fork() === 0 ? print($lock) : pcntl_wait($status);');
        self::assertSame('Rlock\Lock [key "a"]: belongs to the parent process', $script->finish());
    }

    private static function assertNames(string $end, mixed $key, RlockException $failure): void
    {
        self::assertStringEndsWith(" $end", $failure->getMessage());
        self::assertSame(1, substr_count($failure->getMessage(), '[key'));
        self::assertSame($key, $failure->data['key']);
    }
}
