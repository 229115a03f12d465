<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\LostException;

/** Tests how the locks of a script last and end when the daemon is restarted. */
final class RestartTest extends Stage
{
    public function testASilentScriptKeepsItsLockUntilItIsKilled(): void
    {
        $this->one->configure('', graceMax: '100ms');
        $this->one->restartDaemon();
        $script = $this->one->php('$client->lock("a", ttl: 3); echo "locked\n"; fgets(STDIN);');
        $script->expect('locked');
        $this->one->restartDaemon();
        $this->one->awaitHolding('a', 3200);
        $script->kill();
        $this->two->awaitRelease('a');
    }

    public static function endings(): array
    {
        return [
            'release' => ['$lock->release(); fgets(STDIN);'],
            'run' => ['$lock->run(fn () => null); fgets(STDIN);'],
            'release after the confirmed time' => ['$lock->release(); fgets(STDIN);', true],
            'release and exit' => ['$lock->release();'],
        ];
    }

    /** @dataProvider endings */
    public function testAReleaseWaitsForTheDaemon(string $ending, bool $isUnsure = false): void
    {
        $this->one->configure("[lock]\nrest_after_loss = 1h\n");
        $script = $this->one->php('$lock = $client->lock("a");'
            . ($isUnsure ? '$lock->refresh();' : '') . 'echo "locked\n"; fgets(STDIN);' . $ending);
        $script->expect('locked');
        $this->one->killDaemonDuring($script->proceed(...));
        $this->one->startDaemon();
        $this->two->awaitRelease('a');
        self::assertSame('', $script->finish());
    }

    /** With the system's allocator, the C library can overwrite the memory that PHP has freed. */
    public function testAScriptEndsWithItsLockWhileTheDaemonRestarts(): void
    {
        $code = 'require "Rlock/autoload.php"; (new Rlock\Client())->lock("a");
            echo "locked\n"; fgets(STDIN);';
        $variables = ['USE_ZEND_ALLOC=0', 'MALLOC_PERTURB_=165'];
        $script = $this->one->start('env', ...$variables, ...[PHP_BINARY, '-n', '-r', $code]);
        $script->expect('locked');
        $this->one->killDaemonDuring($script->proceed(...));
        $this->one->startDaemon();
        self::assertSame('', $script->finish());
        $this->two->awaitRelease('a');
    }

    public static function laterSteps(): array
    {
        return ['the next call' => ['$client->inspect("b"); fgets(STDIN);'], 'the end' => ['']];
    }

    /**
     * Without the unlock, the key would stay locked for `rest_after_loss`.
     *
     * @dataProvider laterSteps
     */
    public function testAnUnlockThatFoundNoDaemonIsSentLater(string $step): void
    {
        $this->one->configure("[lock]\nrest_after_loss = 1h\n");
        $this->one->restartDaemon();
        $script = $this->one->php('$hasty = new Rlock\Client(timeout: 1);
            $locks = [$hasty->lock("a", wait: 60), $hasty->lock("c", wait: 60, atLeast: 600)];
            echo "locked\n"; fgets(STDIN);
            array_map(fn ($lock) => $lock->release(), $locks);
            echo "released\n"; fgets(STDIN);' . $step);
        $script->expect('locked');
        $this->one->daemon->kill();
        $script->proceed();
        $warning = "rlockd at {$this->one->socket} has not confirmed a release: the key might stay"
            . ' locked until this process calls Rlock again or ends';
        array_map($script->expect(...), [$warning, $warning, 'released']);
        $this->one->startDaemon();
        $script->proceed();
        $this->two->awaitRelease('a');
        self::assertSame('', $script->finish());
        self::assertTrue($this->two->isTaken('c'));
    }

    /** The scripts run side by side, because each must outlast the default timeout. */
    public function testAnIdleWorkerKeepsNoKeyAfterALongOutage(): void
    {
        $ready = 'echo "locked\n"; fgets(STDIN);';
        $workers = [
            'run' => '$client->lock("run")->run(function () {' . $ready . '});',
            'unsure' => '$lock = $client->lock("unsure"); $lock->refresh();' . $ready
                . 'try { $lock->release(); } catch (Rlock\UnavailableException) {}',
            'longer' => '$lock = $client->lock("longer", ttl: 4); $lock->refresh(ttl: 3600);
                $lock->check();' . $ready . '$lock->release();',
            'adapter' => '$lock = $client->lockUnlessOutage("adapter", false);' . $ready
                . '$lock->release();',
            'beside' => '$left = $client->lock("left", shared: true); $left->keepFor(3000, true);
                $left->leave(); $client->lock("beside")->run(function () {' . $ready . '});',
        ];
        $workers = array_map(fn ($code) => $this->one->php("$code fgets(STDIN);"), $workers);
        $ending = $this->one->php('$lock = $client->lock("end");
            $owner = new class ($lock) {
                function __construct(private $lock) {}
                function __destruct() { $this->lock->release(); }
            };' . $ready);
        $scripts = [...array_values($workers), $ending];
        array_map(fn ($script) => $script->expect('locked'), $scripts);
        $workers['withdrawn'] = $this->pauseWithAnUnreadGrant('withdrawn');

        $this->one->daemon->kill();
        array_map(fn ($script) => $script->proceed(), [...array_values($workers), $ending]);
        // The end of a script frees its keys, so it only waits for the timeout and 3 seconds.
        $ending->finish();
        $this->one->startDaemon();
        foreach ($workers as $key => $worker) {
            $this->two->awaitRelease($key);
            self::assertSame('', $worker->finish());
        }
    }

    /** The signal comes before the release, so the client cannot see it. */
    public function testAWorkerEndsAfterSigtermWhileTheDaemonIsDown(): void
    {
        $handle = 'pcntl_async_signals(true); pcntl_signal(SIGTERM, fn () => null);';
        $work = 'function () { echo "works\n"; fgets(STDIN); }';
        $workers = array_map(fn ($code) => $this->one->php($code), [
            "$handle \$client->lock('handles')->run($work);",
            "$handle \$client->runJob('job', $work, 86400);",
            "pcntl_sigprocmask(SIG_BLOCK, [SIGTERM]); \$client->lock('blocks')->run($work);",
            "pcntl_signal(SIGTERM, SIG_IGN); pcntl_signal(SIGINT, fn () => null);
                \$client->lock('interrupt', ttl: 3600)->run($work);",
        ]);
        $idle = $this->one->php("\$client->lock('idle')->run($work); fgets(STDIN);");
        array_map(fn ($script) => $script->expect('works'), [$idle, ...$workers]);
        $this->one->daemon->kill();
        array_map(fn ($worker) => $worker->signal(SIGTERM), $workers);
        array_map(fn ($script) => $script->proceed(), [$idle, ...$workers]);
        foreach ($workers as $worker) {
            self::assertStringContainsString('has not confirmed a release', $worker->finish());
        }
        $this->one->startDaemon();
        array_map($this->two->awaitRelease(...), ['handles', 'blocks', 'idle']);
        self::assertSame('', $idle->finish());
    }

    /** A wait for the inner lock's lease would use up that of the outer lock. */
    public function testOnlyTheLastReleaseWaitsForTheLeases(): void
    {
        $script = $this->one->php('ini_set("error_log", "/dev/null");
            $outer = $client->lock("outer", ttl: 3600); $inner = $client->lock("inner", ttl: 3600);
            echo "locked\n"; fgets(STDIN);
            $inner->release(); echo "outer work\n";
            $outer->release(); echo "released\n"; fgets(STDIN);');
        $script->expect('locked');
        $this->one->daemon->kill();
        $script->proceed();
        $script->expect('outer work');
        $this->one->startDaemon();
        $script->expect('released');
        array_map($this->two->awaitRelease(...), ['inner', 'outer']);
        self::assertSame('', $script->finish());
    }

    public function testTheLeasesExpiryOrASignalHandlerEndsTheWaitOfARelease(): void
    {
        $expiring = $this->one->php('$lock = $client->lock("a", ttl: 6);
            echo "locked\n"; fgets(STDIN); $start = hrtime(true);
            try { $lock->release(); } catch (Rlock\UnavailableException) {}
            echo hrtime(true) - $start >= 6e9 ? "ended\n" : "too early\n"; fgets(STDIN);
            echo $client->lock("a")->isValid();');
        $stopped = $this->one->php('$lock = $client->lock("b"); echo "locked\n"; fgets(STDIN);
            pcntl_async_signals(true);
            pcntl_signal(SIGALRM, fn () => throw new DomainException());
            pcntl_alarm(6);
            try { $lock->release(); } catch (DomainException) { echo "ended\n"; }
            fgets(STDIN); echo $client->lock("b")->isValid();');
        $scripts = [$expiring, $stopped];
        array_map(fn ($script) => $script->expect('locked'), $scripts);
        $this->one->daemon->kill();
        array_map(fn ($script) => $script->proceed(), $scripts);
        array_map(fn ($script) => $script->expect('ended'), $scripts);
        $this->one->startDaemon();
        $this->two->awaitRelease('a');
        self::assertSame(['1', '1'], array_map(fn ($script) => $script->finish(), $scripts));
    }

    public static function logs(): array
    {
        return ['standard error' => [''], 'its path' => ['/dev/stderr'], 'a file' => ['log']];
    }

    /**
     * The script's standard error is a full pipe, which the script itself has open for reading.
     *
     * @dataProvider logs
     */
    public function testAWarningDoesNotDelayTheNextRelease(string $log): void
    {
        $code = 'require "Rlock/autoload.php";
            stream_set_blocking(STDERR, false);
            while (fwrite(STDERR, str_repeat("x", 4096)));
            stream_set_blocking(STDERR, true);
            $outer = (new Rlock\Client($argv[1]))->lock("outer", wait: 60);
            $inner = (new Rlock\Client(timeout: 1))->lock("a", wait: 60);
            echo "locked\n"; fgets(STDIN);
            $inner->release();
            $outer->release();
            echo "released, ", is_file("log") ? "logged" : "not logged", "\n";';
        $command = [PHP_BINARY, '-n', '-d', "error_log=$log", '-r', $code, $this->two->socket];
        $script = $this->one->start('sh', '-c', 'mkfifo err; exec "$@" 2<>err', 'sh', ...$command);
        $script->expect('locked');
        $this->one->daemon->kill();
        $script->proceed();
        $script->expect($log === 'log' ? 'released, logged' : 'released, not logged');
        self::assertSame('', $script->finish());
    }

    public static function successors(): array
    {
        return ['has finished' => [false], 'still works' => [true]];
    }

    /** @dataProvider successors */
    public function testAForgottenLockWhoseKeyHadAnotherHolderIsLost(bool $stillWorks): void
    {
        $lock = $this->one->client->lock(['a', 'b'], ttl: 600);
        $this->one->daemon->kill();
        unlink("{$this->one->socket}.journal");
        $this->two->rlock('force-unlock', '--now', 'b');
        $stillWorks ? $this->two->client->lock('b') : $this->two->awaitRelease('b');
        $this->one->startDaemon();
        self::failure(LostException::class, fn () => $lock->run(fn () => null));
    }

    public function testAnotherReaderIsNoLoss(): void
    {
        $lock = $this->one->client->lock('a', ttl: 600, shared: true);
        $this->two->client->lock('a', shared: true);
        $this->one->daemon->kill();
        unlink("{$this->one->socket}.journal");
        $this->one->startDaemon();
        self::assertSame('done', $lock->run(fn () => 'done'));
    }

    public function testAnUnlockWhoseReplyWasLostIsASuccess(): void
    {
        $script = $this->one->php('$lock = $client->lock("a"); echo "locked\n"; fgets(STDIN);
            $lock->release();');
        $script->expect('locked');
        $server = $this->one->replaceDaemon();
        $script->proceed();
        $connection = stream_socket_accept($server, self::LONG);
        fgets($connection); // hello
        self::assertSame('unlock', json_decode(fgets($connection))->method);
        $this->two->rlock('force-unlock', '--now', 'a'); // as if that unlock had been carried out
        unlink("{$this->one->socket}.journal");
        fclose($server);
        fclose($connection);
        $this->one->startDaemon();
        self::assertSame('', $script->finish());
    }

    /** Returns a script whose signal handler withdraws the request when the script proceeds. */
    private function pauseWithAnUnreadGrant(string $key): Process
    {
        $held = $this->one->client->lock($key);
        $script = $this->one->php('pcntl_async_signals(true);
            pcntl_signal(SIGUSR1, function () {
                echo "paused\n"; fgets(STDIN); throw new DomainException();
            });
            try { $client->lock("' . $key . '", wait: INF); } catch (DomainException) {}
            fgets(STDIN);');
        $this->one->awaitWaiters($key, 1);
        $script->signal(SIGUSR1);
        $script->expect('paused');
        $held->release();
        $holder = fn () => $this->one->client->inspect($key)['holder']['pid'] ?? null;
        self::await(fn () => $holder() === $script->pid);
        $this->one->client->inspect($key); // a later turn of the daemon, so the grant is written
        return $script;
    }
}
