<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

/**
 * @internal Runs a callback at the very end of the PHP request.
 *
 * Destructors do not run after a fatal error. Shutdown functions run too early, before destructors
 * and the write of the session, and one that fails suppresses the others. But PHP always closes its
 * resources, last of all and the newest first. Closing a stream calls onClose() of its filters.
 */
final class RequestEnd extends \php_user_filter
{
    private const NAME = 'rlock.request_end';

    /** Enough for a new page of PHP's call stack. */
    private const RESERVE_BYTES = 256 * 1024;

    /** Whether the shutdown functions have run, so that only destructors follow. */
    public static bool $isShuttingDown = false;

    /** Arranges that $isShuttingDown is set, after the program's own shutdown functions. */
    public static function watchShutdown(): void
    {
        if (function_exists('register_shutdown_function')) {
            $note = static fn (): bool => self::$isShuttingDown = true;
            register_shutdown_function(register_shutdown_function(...), $note);
        }
    }

    /**
     * Returns resources that call $callback when they are closed. The callback can use all older
     * resources, but must not load a class. PHP has shut down its extensions by then, so the
     * callback must not use their state either: preg_match() would use freed memory.
     *
     * @return list<resource>
     */
    public static function watch(\Closure $callback): array
    {
        stream_filter_register(self::NAME, self::class);
        $trigger = self::openStream();
        stream_filter_append($trigger, self::NAME, STREAM_FILTER_READ, $callback);

        // This stream is closed first, so the callback can run after PHP has run out of memory.
        $reserve = self::openStream();
        ftruncate($reserve, self::RESERVE_BYTES);
        return [$trigger, $reserve];
    }

    public function onClose(): void
    {
        ($this->params)();
    }

    /** @return resource */
    private static function openStream(): mixed
    {
        return fopen('php://memory', 'w+') ?: throw new \RuntimeException('cannot open a stream');
    }
}
