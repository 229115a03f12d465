<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

use Rlock\UnavailableException;

/** @internal Turns what this system or this PHP lacks into an exception with advice. */
final class Platform
{
    private const DEFAULT_SOCKET = '/run/rlockd/rlockd.sock';

    /** The functions that every session needs, apart from those that only compute. */
    private const SESSION_FUNCTIONS = [
        'fopen', 'fread', 'ftruncate', 'fwrite', 'getmypid', 'hrtime', 'random_bytes',
        'restore_error_handler', 'set_error_handler', 'stream_filter_append',
        'stream_filter_register', 'stream_get_meta_data', 'stream_set_timeout',
        'stream_socket_client', 'stream_socket_shutdown',
    ];

    /** The values of the setting error_log that mean standard error on the command line. */
    private const STANDARD_ERROR = ['', '/dev/stderr', '/dev/fd/2', '/proc/self/fd/2'];

    private static bool $supportsSessions = false;

    /** @throws UnavailableException if this PHP cannot use any daemon */
    public static function requireSessions(): void
    {
        if (self::$supportsSessions) {
            return;
        }
        self::requireFunctions(...self::SESSION_FUNCTIONS);
        $transports = function_exists('stream_get_transports') ? stream_get_transports() : ['unix'];
        if (!in_array('unix', $transports, true)) {
            $advice = self::advice('use a PHP with the stream transport unix://');
            $problem = "cannot connect to rlockd: this PHP has no Unix sockets ($advice)";
            throw new UnavailableException('unavailable', $problem);
        }
        self::$supportsSessions = true;
    }

    /** @throws UnavailableException if one of the functions is disabled */
    public static function requireFunctions(string ...$names): void
    {
        foreach ($names as $name) {
            if (!function_exists($name)) {
                $advice = self::advice('remove it from disable_functions in php.ini');
                $problem = "cannot use rlockd without the function $name() ($advice)";
                throw new UnavailableException('unavailable', $problem);
            }
        }
    }

    /** Returns whether this system can have a daemon. */
    public static function isLinux(): bool
    {
        return PHP_OS_FAMILY === 'Linux';
    }

    /** Returns the given advice on Linux. On other systems, it would not help. */
    public static function advice(string $onLinux): string
    {
        if (self::isLinux()) {
            return $onLinux;
        }
        return 'rlockd runs only on Linux: use a container, or see "Testing" in rlock\'s README';
    }

    /**
     * Returns the path of the daemon's socket. Loaders of .env files often fill only $_ENV and
     * $_SERVER. A web client cannot set this entry, because its headers get the prefix HTTP_.
     */
    public static function socket(?string $given): string
    {
        $name = 'RLOCK_SOCKET';
        return $given
            ?: self::variable($name)
            ?: self::text($_ENV[$name] ?? null)
            ?: self::text($_SERVER[$name] ?? null)
            ?: self::DEFAULT_SOCKET;
    }

    /** Returns a variable of the process's environment, or null if it is unset or empty. */
    public static function variable(string $name): ?string
    {
        return (function_exists('getenv') ? getenv($name) : $_SERVER[$name] ?? null) ?: null;
    }

    private static function text(mixed $value): ?string
    {
        return is_string($value) ? $value : null;
    }

    /** Like getmypid(), for code that runs before any lock is requested and must not fail. */
    public static function pid(): int|false
    {
        return function_exists('getmypid') ? getmypid() : false;
    }

    /** Only a call that retries needs usleep(), so the function is checked here. */
    public static function pause(int $microseconds): void
    {
        self::requireFunctions('usleep');
        usleep($microseconds);
    }

    /** Logs a warning, unless the write would block, and so delay the program's next release. */
    public static function warn(string $message): void
    {
        if (function_exists('error_log') && !self::isLogBlocked()) {
            error_log($message);
        }
    }

    /** Whether the log is standard error, and that is a full pipe or a paused terminal. */
    private static function isLogBlocked(): bool
    {
        $log = function_exists('ini_get') ? ini_get('error_log') : '';
        if (!in_array($log, self::STANDARD_ERROR, true) || !function_exists('stream_select')) {
            return false;
        }
        return self::quietly(static function (): bool {
            $none = null;
            $streams = array_filter([fopen('php://fd/2', 'w')]);
            return $streams !== [] && stream_select($none, $streams, $none, 0) === 0;
        });
    }

    /**
     * Hides PHP's warnings during a call. The operator @ would still invoke the error handler.
     *
     * @template T
     * @param \Closure(): T $call
     * @return T
     */
    public static function quietly(\Closure $call): mixed
    {
        set_error_handler(static fn (): bool => true);
        try {
            return $call();
        } finally {
            restore_error_handler();
        }
    }
}
