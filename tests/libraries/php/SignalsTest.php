<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** With pcntl_async_signals(), a handler can run between any two steps of the client. */
final class SignalsTest extends Stage
{
    private const SIGNALS = 300;

    public function testAnExceptionEndsTheWait(): void
    {
        $held = $this->two->client->lock('a');
        $script = $this->one->php('pcntl_async_signals(true);
            pcntl_signal(SIGTERM, fn () => throw new DomainException());
            try { $client->lock("a", wait: INF); } catch (DomainException) { echo "stopped\n"; }
            fgets(STDIN);');
        $this->one->awaitWaiters('a', 1);
        $script->signal(SIGTERM);
        $script->expect('stopped');
        $held->release();
        $this->one->awaitRelease('a');
    }

    public static function childEndings(): array
    {
        return ['returns' => ['return;'], 'throws' => ['throw new DomainException();']];
    }

    /** @dataProvider childEndings */
    public function testAHandlerForksDuringAWait(string $ending): void
    {
        $held = $this->two->client->lock('a');
        $script = $this->one->php('pcntl_async_signals(true);
            pcntl_signal(SIGUSR1, function () {
                if (pcntl_fork() === 0) { ' . $ending . ' }
                pcntl_wait($status);
                echo "child has ended\n";
            });
            try { $client->lock("a", wait: INF); echo "locked\n"; }
            catch (DomainException | Rlock\UnavailableException) {}');
        $this->one->awaitWaiters('a', 1);
        $script->signal(SIGUSR1);
        $script->expect('child has ended');
        $held->release();
        self::assertSame("locked\n", $script->finish());
    }

    public static function interruptions(): array
    {
        // PHP 8.2 itself can crash if a handler throws while the arguments of a call are prepared.
        $throw = 'if (in_array(Rlock\Internal\Session::class,
            array_column(debug_backtrace(), "class"))) { throw new DomainException(); }';
        $relock = '$other = $client->lock("b", wait: 60); $isArmed = false; $other->release();';
        $release = '$isArmed = false; $other = $client->lock("b", wait: 60);
            try { $isArmed = true; $other->release(); }
            finally { $isArmed = false; $other->release(); }';
        return [
            'a check during a check' => ['$held->check();', '$held->check();'],
            'a release during a check' => [
                'try { $held->check(); } catch (Rlock\LostException) {}
                    $isArmed = false; $held->release(); $held = $client->lock("a");',
                '$held->release(); $held = $client->lock("a"); $client->lock("b")->release();',
            ],
            'an exception during a check' => ['$held->check();', $throw],
            'an exception during a request' => [$relock, $throw],
            'an exception during a release' => [$release, $throw],
            'a warning during a request' => [
                '$client->inspect("a");',
                'error_clear_last(); @trigger_error("x"); error_get_last() || print("hidden");',
            ],
        ];
    }

    /** @dataProvider interruptions */
    public function testAHandlerInterruptsACall(string $call, string $handler): void
    {
        $script = $this->one->php('$held = $client->lock("a");
            [$isArmed, $count] = [false, 0];
            pcntl_async_signals(true);
            pcntl_signal(SIGUSR1, function () use (&$isArmed, &$count, &$held, $client) {
                if ($isArmed) {
                    [$isArmed, $count] = [false, $count + 1];
                    ' . $handler . '
                }
            });
            register_shutdown_function(function () { touch("done"); fgets(STDIN); });
            echo "ready\n";
            while ($count < ' . self::SIGNALS . ') {
                try { $isArmed = true; ' . $call . ' $isArmed = false; } catch (DomainException) {}
            }
            $client->lock("b", wait: 60);
            echo json_encode([$held->isValid(), pcntl_async_signals()]);');
        $script->expect('ready');
        self::await(function () use ($script): bool {
            $script->signal(SIGUSR1);
            return file_exists("$this->directory/done");
        });
        self::assertSame('[true,true]', $script->finish());
    }
}
