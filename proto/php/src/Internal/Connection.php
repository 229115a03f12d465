<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

use Rlock\RlockException;
use Rlock\UnavailableException;

/**
 * @internal Sends and receives lines on the daemon's socket.
 *
 * Each read or write blocks only briefly, whatever default_socket_timeout is. So the caller can
 * watch its deadline, and PHP can run signal handlers. stream_select() is of no use here, because
 * it fails for descriptors above 1023.
 */
final class Connection
{
    private const BLOCK_MICROSECONDS = 50_000;
    private const MAX_PATH_BYTES = 107;
    private const EACCES = 13;

    /** @var resource */
    private $stream;
    private string $input = '';
    private string $output = '';
    private bool $hasEnded = false;

    /** @throws UnavailableException if another attempt might succeed */
    public function __construct(string $path)
    {
        $failure = "cannot connect to rlockd at $path";
        if (strlen($path) > self::MAX_PATH_BYTES) {
            $limit = self::MAX_PATH_BYTES;
            throw new RlockException('invalid_params', "$failure: the path exceeds $limit bytes");
        }
        $stream = Platform::quietly(static function () use ($path, &$errno, &$cause): mixed {
            return stream_socket_client("unix://$path", $errno, $cause, 1.0);
        });
        if ($errno === self::EACCES) {
            throw new RlockException('denied', "$failure: $cause (is the user in group rlockd?)");
        }
        if ($stream === false) {
            $advice = Platform::advice(
                'start rlockd, or set RLOCK_SOCKET to its socket; for tests, use `rlock sandbox`'
            );
            throw new UnavailableException('unavailable', "$failure: $cause ($advice)");
        }
        stream_set_timeout($stream, 0, self::BLOCK_MICROSECONDS);
        $this->stream = $stream;
    }

    /** Returns whether the end of the stream has been read. */
    public function hasEnded(): bool
    {
        return $this->hasEnded;
    }

    /** Returns whether all output is written. Otherwise, receive() writes the rest. */
    public function send(string $text): bool
    {
        $this->output .= $text;
        $written = Platform::quietly(fn () => fwrite($this->stream, $this->output));
        $this->output = substr($this->output, (int) $written);
        return $this->output === '';
    }

    /** Returns the next line, or null if none has arrived for a moment. */
    public function receive(): ?string
    {
        if ($this->output !== '') {
            $this->send('');
        }
        while (!str_contains($this->input, "\n")) {
            $bytes = (string) Platform::quietly(fn () => fread($this->stream, 8192));
            if ($bytes === '') {
                // fread() returns nothing both after a timeout and at the end of the stream.
                $this->hasEnded = stream_get_meta_data($this->stream)['eof'];
                return null;
            }
            $this->input .= $bytes;
        }
        [$line, $this->input] = explode("\n", $this->input, 2);
        return $line;
    }

    /** Ends the connection, also for all processes that have inherited the socket. */
    public function shutDown(): void
    {
        $this->hasEnded = true;
        stream_socket_shutdown($this->stream, STREAM_SHUT_RDWR);
    }
}
