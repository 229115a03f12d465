<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

/**
 * @internal Keeps signal handlers out of the steps that change a session.
 *
 * With pcntl_async_signals(), a handler can run after any function call. If it then threw an
 * exception or used a lock itself, a line that was just read or written would be lost or repeated.
 */
final class Signals
{
    /** Returns whether handlers can run during a call of the client. */
    public static function areAsynchronous(): bool
    {
        return function_exists('pcntl_async_signals') && pcntl_async_signals();
    }

    /** Returns whether the script might have been asked to stop, and be on its way to the exit. */
    public static function mightBeStopping(): bool
    {
        return defined('SIGTERM') && (self::catches(SIGTERM) || self::catches(SIGINT));
    }

    /** Returns whether the script handles or blocks the signal. */
    private static function catches(int $signal): bool
    {
        if (function_exists('pcntl_signal_get_handler')) {
            if (!in_array(pcntl_signal_get_handler($signal), [SIG_DFL, SIG_IGN], true)) {
                return true;
            }
        }
        // PHP 8.4 refuses an empty set. Blocking SIGKILL changes nothing.
        return function_exists('pcntl_sigprocmask')
            && pcntl_sigprocmask(SIG_BLOCK, [SIGKILL], $blocked)
            && in_array($signal, $blocked, true);
    }

    /**
     * Calls $step, which must not block for long, and then the handlers of the signals that came.
     *
     * @template T
     * @param \Closure(): T $step
     * @return T
     */
    public static function deferDuring(\Closure $step): mixed
    {
        if (!function_exists('pcntl_async_signals') || !pcntl_async_signals()) {
            return $step();
        }
        Platform::requireFunctions('pcntl_signal_dispatch');
        try {
            pcntl_async_signals(false);
            return $step();
        } finally {
            pcntl_async_signals(true);
            pcntl_signal_dispatch();
        }
    }
}
