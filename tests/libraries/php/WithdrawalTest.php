<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** Tests that a grant which the program never got leaves no cooldown. */
final class WithdrawalTest extends Stage
{
    private const LOCK = '$client->lock("a", wait: 0, atLeast: 3600);';
    private const JOB = '$client->runJob("a", fn () => print("ran"), 86400);';

    public static function interruptions(): iterable
    {
        foreach (['a lock' => self::LOCK, 'a job' => self::JOB] as $name => $call) {
            yield "$name and an exception" => [$call, 'throw new DomainException();'];
            yield "$name and an exit" => [$call, 'exit("stopped\n");'];
        }
    }

    /** @dataProvider interruptions */
    public function testASignalHandlerEndsTheCall(string $call, string $ending): void
    {
        $script = $this->pauseWithAnUnreadGrant($call, $ending);
        $script->proceed();
        $script->expect('stopped');
        $this->assertNoCooldown($call);
    }

    public function testTheWithdrawalIsRepeatedAfterARestart(): void
    {
        $script = $this->pauseWithAnUnreadGrant(self::LOCK, 'throw new DomainException();');
        $this->one->killDaemonDuring($script->proceed(...));
        $this->one->startDaemon();
        $script->expect('stopped');
        $this->assertNoCooldown(self::LOCK);
    }

    /** The test passes the lines on to the daemon, but passes no reply back. */
    public function testTheClientsTimeoutEndsTheCall(): void
    {
        $proxy = stream_socket_server("unix://$this->directory/proxy.sock");
        $script = $this->one->php('$client = new Rlock\Client("proxy.sock", timeout: 0.05);
            try { ' . self::LOCK . ' } catch (Rlock\UnavailableException) { fgets(STDIN); }');
        $from = stream_socket_accept($proxy, self::LONG);
        $to = stream_socket_client("unix://{$this->one->socket}");
        fwrite($to, fgets($from) . fgets($from));
        fgets($to);
        self::assertStringContainsString('"fence"', fgets($to));
        fwrite($to, fgets($from));
        $this->assertNoCooldown(self::LOCK);
    }

    /** The exception stands for that of a signal handler, after the client has read the grant. */
    public function testAJobIsInterruptedJustBeforeItsWork(): void
    {
        $script = $this->one->php('eval(\'namespace Rlock\Internal; function getmypid() {
                static $isFirst = true;
                if ($isFirst && in_array("runAsJob", array_column(debug_backtrace(), "function"))) {
                    $isFirst = false;
                    throw new \DomainException();
                }
                return \getmypid();
            }\');
            try { ' . self::JOB . ' } catch (DomainException) { echo "stopped\n"; } fgets(STDIN);');
        $script->expect('stopped');
        $this->assertNoCooldown(self::JOB);
    }

    public function testAGrantThatTheProgramGotKeepsItsCooldown(): void
    {
        $this->one->php(self::LOCK)->finish();
        self::await(fn () => $this->one->client->inspect('a')['state'] !== 'held');
        self::assertTrue($this->two->isTaken('a'));
    }

    /** Returns a script whose signal handler waits for a line, while the grant is on its way. */
    private function pauseWithAnUnreadGrant(string $call, string $ending): Process
    {
        $script = $this->one->php('pcntl_async_signals(true); echo "ready\n"; fgets(STDIN);
            pcntl_signal(SIGUSR1, function () { echo "paused\n"; fgets(STDIN); ' . $ending . ' });
            try { ' . str_replace('wait: 0', 'wait: INF', $call) . ' }
            catch (DomainException) { echo "stopped\n"; }
            fgets(STDIN);');
        $script->expect('ready');
        $this->redis->signal(SIGSTOP);
        $script->proceed();
        $list = fn () => json_decode($this->one->rlock('call', 'list', '{"prefix":"a"}'), true);
        self::await(fn () => $list()['locks'] !== []);
        $script->signal(SIGUSR1);
        $script->expect('paused');
        $this->redis->signal(SIGCONT);
        self::await(fn () => isset($this->one->client->inspect('a')['holder']));
        if ($call === self::JOB) {
            $this->one->awaitJob('a', 'running');
        }
        $this->one->client->inspect('a'); // a later turn of the daemon, so the grant is written
        return $script;
    }

    private function assertNoCooldown(string $call): void
    {
        $this->two->awaitRelease('a');
        if ($call === self::JOB) {
            self::await(fn () => $this->two->client->runJob('a', fn () => null, 86_400));
        }
    }
}
