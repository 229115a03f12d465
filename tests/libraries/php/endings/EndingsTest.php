<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** Tests under a real php-fpm that a lock ends with its request. */
final class EndingsTest extends Stage
{
    public static function endings(): iterable
    {
        $quick = [
            'return', 'exit', 'uncaught exception', 'memory limit', 'exit in a shutdown function',
            'fatal error in a shutdown function', 'aborted connection', 'fastcgi_finish_request',
            'endless recursion', 'SIGKILL', 'SIGSEGV', 'reload of php-fpm',
        ];
        foreach ([...$quick, 'max_execution_time', 'request_terminate_timeout'] as $ending) {
            yield "$ending, with a child" => [$ending, true];
        }
        foreach (['return', 'memory limit in a shutdown function', 'SIGKILL'] as $ending) {
            yield $ending => [$ending, false];
        }
    }

    /** @dataProvider endings */
    public function testAnotherHostGetsTheLock(string $ending, bool $withChild): void
    {
        $options = $ending === 'request_terminate_timeout' ? "$ending = 2" : '';
        $fpm = new Fpm($this, $this->one, $options);
        $connection = $this->requestPage($fpm, $ending, $withChild);
        $worker = (int) $this->lines('worker')[0];
        self::assertNotSame(0, fileowner("$this->directory/worker"));
        $waiter = $this->two->php('$client->lock("a", wait: 60); echo hrtime(true);');
        if ($ending !== 'request_terminate_timeout') { // that ending does not wait for the test
            $this->two->awaitWaiters('a', 1);
        }

        $this->write('go', '');
        self::await(fn () => $this->lines('alive'));
        match ($ending) {
            'SIGKILL', 'SIGSEGV' => posix_kill($worker, constant($ending)),
            'reload of php-fpm' => $fpm->master->signal(SIGUSR2),
            'aborted connection' => stream_socket_shutdown($connection, STREAM_SHUT_RDWR),
            default => null,
        };

        $delayMs = ((int) $waiter->finish() - max($this->lines('alive'))) / 1e6;
        if (getenv('RLOCK_TEST_DELAYS')) {
            fprintf(STDERR, "%6.1f ms after %s\n", $delayMs, $this->dataName());
        }
        self::assertGreaterThan(0, $delayMs, 'the lock has ended before the request');
    }

    /** The worker lives on, so the new daemon would keep the lock for the whole grace time. */
    public function testTheRequestHasNotNoticedARestartOfTheDaemon(): void
    {
        $connection = $this->requestPage(new Fpm($this, $this->one), 'memory limit', true);
        $this->one->restartDaemon();
        self::assertTrue($this->two->isTaken('a'));
        $this->write('go', '');
        $this->two->awaitRelease('a');
    }

    public function testTheRequestEndsWhileTheDaemonRestarts(): void
    {
        $connection = $this->requestPage(new Fpm($this, $this->one), 'memory limit', true);
        $this->one->killDaemonDuring(fn () => $this->write('go', ''));
        $this->one->startDaemon();
        $this->two->awaitRelease('a');
    }

    /** The request can end without a daemon, so the session must not last as long as the worker. */
    public function testTheSessionIsNotTiedToTheWorker(): void
    {
        $fpm = new Fpm($this, $this->one);
        $this->write('page.php', '<?php require "Rlock/autoload.php";
            (new Rlock\Client(timeout: 0.1))->tryLock("a");');
        $server = $this->one->replaceDaemon();
        $request = $fpm->request('page.php');
        $sent = stream_get_contents(stream_socket_accept($server, self::LONG));
        self::assertStringContainsString('"lock"', $sent);
        self::assertStringNotContainsString('until_exit', $sent);
    }

    public function testTheRequestEndsWithoutADaemon(): void
    {
        $fpm = new Fpm($this, $this->one, 'php_flag[display_errors] = on');
        $connection = $this->requestPage($fpm, 'return', false);
        $this->one->daemon->kill();
        $this->write('go', '');
        self::assertSame('', Fpm::response($connection));

        $this->write('pid.php', '<?php echo getmypid();');
        self::assertSame($this->lines('worker')[0], Fpm::response($fpm->request('pid.php')));
    }

    /** Returns the connection, once the page has its lock. */
    private function requestPage(Fpm $fpm, string $ending, bool $withChild)
    {
        $this->write('page.php', file_get_contents(__DIR__ . '/../programs/ending.php'));
        $variables = ['ENDING' => $ending, 'WITH_CHILD' => (string) $withChild];
        $connection = $fpm->request('page.php', $variables);
        self::await(fn () => $this->lines('worker'));
        return $connection;
    }
}
