<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Laravel;

use Rlock\Internal\Platform;
use Rlock\Internal\Request;
use Rlock\RlockException;
use Rlock\TimeoutException;
use Rlock\UnavailableException;
use Symfony\Component\Process\PhpExecutableFinder;

/**
 * @internal A process that holds the lock of one run of a task; keeper_main.php is its program.
 *
 * The scheduler has a socket to the keeper, which the task's processes inherit. The keeper releases
 * the lock when it receives a line, or when all processes with that socket have ended.
 *
 *     schedule:run --starts--> task ; schedule:finish
 *           \                   /
 *            '---- socket -----'---- keeper ---- rlockd
 *
 * The keeper replies to the start and to the line with one line of JSON: null, or an error.
 *
 * @phpstan-import-type Error from Request
 */
final class Keeper
{
    /** Tells schedule:finish which of its descriptors is the socket: "INODE KEY". */
    private const VARIABLE = 'RLOCK_KEEPER';

    /** A signal to the process group must not end the lock before the task has ended. */
    private const SHELL = ['/bin/sh', '-c', 'trap "" HUP INT QUIT TERM; exec "$@"', 'sh'];

    /** Longer than the keeper waits for a daemon that does not reply. */
    private const REPLY_SECONDS = 30;

    /** The functions that the scheduler needs for a keeper. The keeper itself ignores php.ini. */
    private const FUNCTIONS = [
        'fclose', 'fgets', 'fopen', 'fstat', 'fwrite', 'getmypid', 'proc_close', 'proc_open',
        'readlink', 'scandir', 'stream_set_timeout',
    ];

    private readonly int|false $pid;

    /**
     * @param resource $socket
     * @param ?resource $process null if another process has started the keeper
     */
    private function __construct(private readonly mixed $socket, private readonly mixed $process)
    {
        $this->pid = getmypid();
        stream_set_timeout($socket, self::REPLY_SECONDS);
    }

    /** Starts a keeper that tries to acquire the key. Returns null if the key is taken. */
    public static function start(Settings $settings, string $key, string $note): ?self
    {
        Platform::requireFunctions(...self::FUNCTIONS);
        if (!@scandir('/proc/self/fd')) {
            $advice = Platform::advice('mount /proc, and do not set open_basedir');
            $problem = "the scheduler cannot read /proc/self/fd ($advice)";
            throw new UnavailableException('unavailable', $problem);
        }
        $php = (new PhpExecutableFinder())->find(false) ?: 'php';
        // The keeper does not inherit $_ENV, from which the path might come.
        $daemonSocket = Platform::socket($settings->socket);
        $program = [$php, '-n', __DIR__ . '/keeper_main.php', $daemonSocket, $key, $note];
        if ($settings->ttl !== null) {
            $program[] = (string) $settings->ttl;
        }
        $descriptors = [['socket'], ['null'], ['null']];
        $process = proc_open([...self::SHELL, ...$program], $descriptors, $ends);
        if ($process === false) {
            throw new UnavailableException('unavailable', "cannot start $php");
        }
        // The descriptor from proc_open() has close-on-exec, but a duplicate is inherited.
        $inode = (string) (fstat($ends[0])['ino'] ?? '');
        $socket = self::duplicate($inode);
        fclose($ends[0]);
        if ($socket === null) {
            $problem = 'the scheduler must run on the command line, and needs /proc/self/fd';
            throw new UnavailableException('unavailable', $problem);
        }
        $keeper = new self($socket, $process);
        try {
            $keeper->awaitReply();
        } catch (TimeoutException) {
            proc_close($process);
            return null;
        }
        $_ENV[self::VARIABLE] = "$inode $key";
        return $keeper;
    }

    /** Returns the keeper of a key, if this process has inherited the socket. */
    public static function inherited(string $key): ?self
    {
        $value = Platform::variable(self::VARIABLE) ?? '';
        [$inode, $inheritedKey] = explode(' ', $value, 2) + [1 => null];
        if ($inheritedKey !== $key) {
            return null;
        }
        if (function_exists('putenv')) {
            putenv(self::VARIABLE); // a keeper is stopped only once
        }
        $socket = self::duplicate($inode);
        return $socket === null ? null : new self($socket, null);
    }

    /**
     * Releases the lock, even if the task has left processes behind. Does nothing after a fork.
     *
     * @throws RlockException if the lock was lost
     */
    public function stop(): void
    {
        if ($this->pid !== getmypid()) {
            return;
        }
        try {
            @fwrite($this->socket, "\n");
            $this->awaitReply();
        } finally {
            $this->detach();
        }
        if ($this->process !== null) {
            proc_close($this->process);
        }
    }

    /** Leaves the lock to the processes that have inherited the socket. */
    public function detach(): void
    {
        unset($_ENV[self::VARIABLE]);
        fclose($this->socket);
    }

    private function awaitReply(): void
    {
        $line = @fgets($this->socket);
        if ($line === false) {
            $problem = 'the process that holds the lock of the task has ended, or does not reply';
            throw new UnavailableException('unavailable', $problem);
        }
        /** @var ?Error $error */
        $error = json_decode($line, true);
        if ($error !== null) {
            throw Request::exception($error);
        }
    }

    /** @return ?resource a new descriptor for the open socket with this inode */
    private static function duplicate(string $inode): mixed
    {
        foreach (@scandir('/proc/self/fd') ?: [] as $number) {
            if (@readlink("/proc/self/fd/$number") === "socket:[$inode]") {
                return @fopen("php://fd/$number", 'r+') ?: null;
            }
        }
        return null;
    }
}
