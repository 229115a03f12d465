<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use PHPUnit\Framework\Assert;

/** A command in a process group of its own, with its input and output on a socket. */
final class Process
{
    public readonly int $pid;
    private $handle;
    private $socket;
    private ?int $earlyStatus;
    private bool $isKilled = false;

    public function __construct(array $command, string $directory, array $variables)
    {
        $command = ['setpriv', '--pdeathsig', 'KILL', 'setsid', ...$command];
        $descriptors = [['socket'], ['redirect', 0], ['redirect', 0]];
        $this->handle = proc_open($command, $descriptors, $ends, $directory, $variables + getenv());
        $state = proc_get_status($this->handle); // this reaps a process that has ended already
        $this->pid = $state['pid'];
        $this->earlyStatus = $state['running'] ? null : $state['exitcode'];
        $this->socket = $ends[0];
        stream_set_timeout($this->socket, Stage::LONG);
    }

    public function line(): string
    {
        $line = fgets($this->socket);
        Assert::assertIsString($line, 'the output has ended, or the process hangs');
        return rtrim($line, "\n");
    }

    public function expect(string $line): void
    {
        Assert::assertSame($line, $this->line());
    }

    /** Lets a process continue that waits for a line. */
    public function proceed(): void
    {
        fwrite($this->socket, "\n");
    }

    /** Returns the rest of the output. The process must exit with the status. */
    public function finish(int $status = 0): string
    {
        stream_socket_shutdown($this->socket, STREAM_SHUT_WR);
        $output = stream_get_contents($this->socket);
        Assert::assertTrue(feof($this->socket), "the process hangs: $output");
        $lateStatus = proc_close($this->handle);
        Assert::assertSame($status, $this->earlyStatus ?? $lateStatus, $output);
        return $output;
    }

    public function signal(int $signal): void
    {
        posix_kill($this->pid, $signal);
    }

    /** Kills this process, but none of its children. */
    public function kill(): void
    {
        $this->signal(SIGKILL);
        pcntl_waitpid($this->pid, $status);
        $this->isKilled = pcntl_wifsignaled($status) && pcntl_wtermsig($status) === SIGKILL;
    }

    public function hasEndedByItself(): bool
    {
        return !$this->isKilled && !proc_get_status($this->handle)['running'];
    }

    public function killGroup(): void
    {
        posix_kill(-$this->pid, SIGKILL);
        if (is_resource($this->handle)) {
            proc_terminate($this->handle, SIGKILL); // it might not have its group yet
            proc_close($this->handle);
        }
    }
}
