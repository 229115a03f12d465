<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\Client;
use Rlock\LostException;
use Rlock\RlockException;
use Rlock\UnavailableException;

/** Tests the client in a script: the manual's examples, child processes and outages. */
final class ClientTest extends Stage
{
    public function testTheFirstExample(): void
    {
        $ship = 'function ship($order, $fence) { echo "$order\n$fence\n"; fgets(STDIN); }';
        $script = $this->one->php($ship . self::example('php-first') . 'ship(0, 0);');
        $script->expect('7');
        $script->expect((string) $this->one->client->inspect('order/7')['fence']);
        $script->proceed();
        $script->expect('0');
        $this->two->awaitRelease('order/7');
    }

    public function testTheExampleStopsAtALoss(): void
    {
        $code = 'function readBatches() { return [1, 2, 3]; }
            function save($batch) { echo "saved $batch\n"; fgets(STDIN); }';
        $script = $this->one->php($code . self::example('php-check'));
        $script->expect('saved 1');
        $second = $this->two->php($code . self::example('php-check'));
        self::assertSame("another import is running\n", $second->finish());
        $this->one->rlock('force-unlock', 'import');
        $output = $script->finish(255);
        self::assertStringContainsString('LostException', $output);
        self::assertStringNotContainsString('saved', $output);
    }

    public function testALockOutlivesItsVariables(): void
    {
        $script = $this->one->php('$client->lock("a"); unset($client); gc_collect_cycles();
            echo "locked\n"; fgets(STDIN);');
        $script->expect('locked');
        self::assertTrue($this->two->isTaken('a'));
        self::assertSame('', $script->finish());
        $this->two->awaitRelease('a');
    }

    /** PHP unwinds such a fiber through its `finally` blocks, but not its `catch` blocks. */
    public function testRunReleasesAfterTheWorkOfADestroyedFiberHasEnded(): void
    {
        $script = $this->one->php('$work = function ($lock) {
                try { Fiber::suspend(); } finally { echo json_encode($lock->isValid()), "\n"; }
            };
            (new Fiber(fn () => $client->lock("a")->run($work)))->start();
            fgets(STDIN);');
        $script->expect('true');
        $this->two->awaitRelease('a');
    }

    public function testAForkedChildLeavesTheLocksOfItsParentAlone(): void
    {
        $script = $this->one->php('$lock = $client->lock("a");
            if (pcntl_fork() === 0) {
                echo json_encode([$lock->isValid(), $client->tryLock("a")]), "\n";
                $lock->release();
                $client->lock("b");
                exit;
            }
            pcntl_wait($status);
            $client->lock("b", wait: 60);
            echo json_encode($lock->isValid()), "\n";');
        self::assertSame("[false,null]\ntrue\n", $script->finish());
    }

    public function testAChildCannotWorkUnderTheLockOfItsParent(): void
    {
        $script = $this->one->php('$lock = $client->lock("a");
            if (pcntl_fork() === 0) {
                $run = fn () => $lock->run(fn () => print("works "));
                foreach ([$lock->check(...), $lock->refresh(...), $run] as $call) {
                    try { $call(); } catch (Rlock\LostException) { echo "lost "; }
                }
                exit(json_encode([$lock->isWanted(), $client->inspect("a")["state"]]));
            }
            pcntl_wait($status);
            $lock->run(fn () => print(" works"));
            try { $lock->run(fn () => print(" again")); } catch (Rlock\LostException) {}');
        self::assertSame('lost lost lost [false,"held"] works', $script->finish());
    }

    public function testAWaitOutlastsAllOtherTimeouts(): void
    {
        $held = $this->two->client->lock('a');
        $code = '(new Rlock\Client(timeout: 1))->lock("a"); echo "locked\n";';
        $script = $this->one->php($code, '-d', 'default_socket_timeout=1');
        $this->one->awaitWaiters('a', 1);
        self::await(fn () => $this->one->client->inspect('a')['waiting'][0]['waited_ms'] > 1200);
        $held->release();
        self::assertSame("locked\n", $script->finish());
    }

    public function testOldNotificationsDoNotEndALock(): void
    {
        $server = stream_socket_server("unix://$this->directory/fake.sock");
        $script = $this->one->php('$lock = (new Rlock\Client("fake.sock", 60))->lock("a");
            echo json_encode($lock->check() > 0);');
        $connection = stream_socket_accept($server, self::LONG);
        $say = fn (array $message) => fwrite($connection, json_encode($message) . "\n");
        fgets($connection); // hello
        $id = json_decode(fgets($connection))->id;
        $grant = ['fence' => 7, 'fences' => ['a' => 7], 'ttl_ms' => 30_000, 'valid_until_ms' => 1];
        $say(['id' => $id, 'result' => $grant + ['valid_for_ms' => 0]]);
        $say(['method' => 'at_risk', 'params' => ['lock' => $id, 'lost_at_ms' => 1]]);
        self::assertTrue(json_decode(fgets($connection))->params->had);
        $say(['id' => $id, 'result' => $grant + ['valid_for_ms' => 600_000]]);
        self::assertSame('true', $script->finish());
    }

    public function testANotificationAboutAnEarlierGrantIsIgnored(): void
    {
        $server = stream_socket_server("unix://$this->directory/fake.sock");
        $script = $this->one->php('$client = new Rlock\Client("fake.sock", 60);
            echo $client->lock("a")->fence, "\n";');
        $connection = stream_socket_accept($server, self::LONG);
        $say = fn (array $message) => fwrite($connection, json_encode($message) . "\n");
        [$hello, $lock] = [json_decode(fgets($connection)), json_decode(fgets($connection))];
        $loss = ['lock' => $lock->id, 'reason' => 'forced', 'message' => 'an earlier grant'];
        $defaults = ['wait_ms' => null, 'max_hold_ms' => null];
        $say(['id' => $hello->id, 'result' => ['defaults' => $defaults]]);
        $say(['method' => 'lost', 'params' => $loss]);
        $validity = ['ttl_ms' => 30_000, 'valid_until_ms' => 9, 'valid_for_ms' => 9];
        $say(['id' => $lock->id, 'result' => ['fence' => 7, 'fences' => []] + $validity]);
        $script->expect('7');
    }

    public function testAnOldReplyDoesNotConfirmALock(): void
    {
        $client = new Client($this->one->socket, timeout: 1);
        $lock = $client->lock('a', wait: self::LONG);
        $this->one->daemon->signal(SIGSTOP);
        self::failure(UnavailableException::class, $lock->check(...));
        $this->one->daemon->signal(SIGCONT);
        $this->one->rlock('force-unlock', 'a');
        $check = function () use ($lock): bool {
            try {
                $lock->check();
                return true;
            } catch (UnavailableException) {
                return false; // a busy machine can exceed the timeout
            }
        };
        self::failure(LostException::class, fn () => self::await($check));
    }

    public function testARequestThatWasGivenUpHoldsNothing(): void
    {
        $client = new Client($this->one->socket, timeout: 1);
        $this->one->client->inspect('a'); // opens the connection, which both clients share
        $this->one->daemon->signal(SIGSTOP);
        $failure = self::failure(UnavailableException::class, fn () => $client->tryLock('a'));
        self::assertStringContainsString('does not reply', $failure->getMessage());
        $this->one->daemon->signal(SIGCONT);
        $this->one->awaitRelease('a');
    }

    public function testLocksSurviveARestartOfTheDaemon(): void
    {
        [$first, $second] = [$this->one->client->lock('a'), $this->one->client->lock('b')];
        $this->one->restartDaemon();
        $first->release();
        $this->two->awaitRelease('a');
        self::assertTrue($second->isValid());
        self::assertTrue($this->two->isTaken('b'));
    }

    public function testARestartDoesNotProlongAWait(): void
    {
        $server = stream_socket_server("unix://$this->directory/fake.sock");
        $this->one->php('(new Rlock\Client("fake.sock"))->lock("a", wait: 60);');
        $waits = [];
        while (count($waits) < 2) {
            $connection = stream_socket_accept($server, self::LONG);
            fgets($connection); // hello
            $waits[] = json_decode(fgets($connection))->params->wait_ms;
            fclose($connection);
        }
        self::assertLessThanOrEqual(60_000, $waits[0]);
        self::assertLessThan($waits[0], $waits[1]);
    }

    public static function losses(): array
    {
        return [['forced'], ['expired'], ['shortened']];
    }

    /** @dataProvider losses */
    public function testALossBeforeARestartIsReportedAtTheRelease(string $loss): void
    {
        $lock = $this->one->client->lock('a', ttl: $loss === 'expired' ? 1 : 60);
        if ($loss === 'forced') {
            $this->one->rlock('force-unlock', '--now', 'a');
        } elseif ($loss === 'shortened') {
            $lock->refresh(ttl: 1);
        }
        $this->one->daemon->kill();
        $this->two->awaitRelease('a');
        unlink("{$this->one->socket}.journal");
        $this->one->startDaemon();
        self::failure(LostException::class, $lock->release(...));
        $lock->release();
    }

    public function testALockThatWasValidUntilItsReleaseIsNotReportedAsLost(): void
    {
        $lock = $this->one->client->lock('a', ttl: 600);
        $this->one->daemon->kill();
        unlink("{$this->one->socket}.journal");
        $this->one->startDaemon();
        self::assertSame('done', $lock->run(fn () => 'done'));
    }

    public function testADeploymentRemovesTheFilesOfThePackage(): void
    {
        $script = $this->one->php('$lock = $client->lock("a"); echo "locked\n"; fgets(STDIN);
            echo json_encode($lock->isValid());');
        $script->expect('locked');
        rename("$this->directory/Rlock", "$this->directory/removed");
        $this->one->rlock('force-unlock', 'a');
        self::assertSame('false', $script->finish());
    }

    public function testAScriptGetsAllTheGraceTimeThatTheDaemonAllows(): void
    {
        $server = stream_socket_server("unix://$this->directory/fake.sock");
        $this->one->php('(new Rlock\Client("fake.sock"))->lock("a");');
        $connection = stream_socket_accept($server, self::LONG);
        $hello = json_decode(fgets($connection));
        self::assertGreaterThanOrEqual(24 * 3600 * 1000, $hello->params->grace_ms);
        self::assertTrue($hello->params->until_exit);
    }

    public static function refusals(): array
    {
        $error = ['message' => 'no name', 'data' => ['reason' => 'invalid_request']];
        return [
            [json_encode(['id' => 0, 'error' => $error]), 'invalid_request: no name'],
            ['-ERR unknown command', 'unsupported: the server at fake.sock is not rlockd'],
        ];
    }

    /** @dataProvider refusals */
    public function testARefusedHelloFailsTheCall(string $reply, string $expected): void
    {
        $server = stream_socket_server("unix://$this->directory/fake.sock");
        $script = $this->one->php('try { (new Rlock\Client("fake.sock", 60))->lock("a"); }
            catch (Rlock\RlockException $e) { echo "$e->reason: {$e->getMessage()}\n"; }');
        $connection = stream_socket_accept($server, self::LONG);
        fgets($connection); // hello
        fwrite($connection, "$reply\n");
        $script->expect("$expected [key \"a\"]");
    }

    public function testTooManyConnections(): void
    {
        $this->one->configure("[limits]\nconnections_per_user = 1\n");
        $this->one->restartDaemon();
        symlink($this->one->socket, "$this->directory/alias.sock");
        $failure = self::failure(RlockException::class, function (): void {
            $this->one->client->lock('a');
            (new Client("$this->directory/alias.sock", self::LONG))->lock('b');
        });
        self::assertSame('connections_per_user', $failure->data['limit']);
    }

    public function testClientsWithDifferentTimeoutsShareTheConnection(): void
    {
        $this->one->client->lock('a');
        $before = count(get_resources('stream'));
        (new Client($this->one->socket, timeout: 30))->lock('b');
        self::assertCount($before, get_resources('stream'));
    }

    public function testAnOutageOfRedisIsNotATakenLock(): void
    {
        $this->redis->kill();
        self::failure(UnavailableException::class, fn () => $this->one->client->tryLock('a'));
        self::failure(UnavailableException::class, fn () => $this->one->client->lock('a', 0.05));
    }

    public function testALockRevealsNoSecretAndCannotBeSerialized(): void
    {
        $lock = $this->one->client->lock('a');
        self::assertDoesNotMatchRegularExpression('/[0-9a-f]{32}/', print_r($lock, true));
        self::failure(\LogicException::class, fn () => serialize($lock));
    }
}
