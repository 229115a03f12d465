<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

use Rlock\RlockException;

/**
 * @internal A process that delivers the last lines of a session, after the script has stopped
 * waiting for the daemon; courier_main.php is its program.
 *
 * The courier sends an empty line on a socket when it is ready. Only then does it get the lines, so
 * a courier whose start has timed out cannot end the session. It ends at the latest when the script
 * closes the socket.
 */
final class Courier
{
    /** The courier is no child of the script, which might wait for all its children. */
    private const SHELL = ['/bin/sh', '-c', 'exec 3<&0; "$@" <&3 3<&- &', 'sh'];

    private const FUNCTIONS = [
        'fclose', 'fgets', 'proc_close', 'proc_open', 'scandir', 'stream_socket_pair',
    ];
    private const START_SECONDS = 5;

    /** @param resource $socket */
    private function __construct(
        private readonly mixed $socket,
        private readonly string $path,
        private readonly string $lines,
    ) {
    }

    /**
     * Starts a courier that tries for $seconds to reach the daemon at $path. The lines must end
     * with a `bye` that has an id. Returns null if no process can be started.
     */
    public static function start(string $path, string $lines, float $seconds): ?self
    {
        if (array_filter(self::FUNCTIONS, function_exists(...)) !== self::FUNCTIONS) {
            return null;
        }
        return Platform::quietly(static function () use ($path, $lines, $seconds): ?self {
            $socket = self::spawn($path, (string) $seconds);
            if ($socket === null) {
                return null;
            }
            stream_set_timeout($socket, self::START_SECONDS);
            $message = json_encode($lines) . "\n";
            $hasLines = fgets($socket) === "\n" && fwrite($socket, $message) === strlen($message);
            return $hasLines ? new self($socket, $path, $lines) : null;
        });
    }

    /** Sends the lines from this process, too, so that they precede its next request. */
    public function overtake(): void
    {
        try {
            (new Connection($this->path))->send($this->lines);
        } catch (RlockException) {
            // The courier goes on trying.
        }
    }

    /** @return ?resource the socket to the new process */
    private static function spawn(string ...$arguments): mixed
    {
        $ends = stream_socket_pair(STREAM_PF_UNIX, STREAM_SOCK_STREAM, 0);
        if ($ends === false) {
            return null;
        }
        // PHP has no close-on-exec, and the courier must not keep the script's files open.
        $files = scandir('/proc/self/fd');
        if ($files === false) {
            return null;
        }
        $numbers = array_filter($files, is_numeric(...));
        $descriptors = [$ends[1]] + array_fill_keys([1, 2, ...$numbers], ['null']);
        $program = [PHP_BINARY, '-n', __DIR__ . '/courier_main.php', ...$arguments];
        $shell = proc_open([...self::SHELL, ...$program], $descriptors, $pipes);
        fclose($ends[1]);
        if ($shell === false) {
            return null;
        }
        proc_close($shell);
        return $ends[0];
    }
}
