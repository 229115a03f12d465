<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

use Rlock\RlockException;
use Rlock\TimeoutException;

/**
 * @internal Recognizes a request that waits for a lock of its own session.
 *
 * A call blocks the whole process, including its other fibers. So the outer lock can end during
 * the wait only by itself or through a signal handler.
 */
final class Nesting
{
    /** The shortest wait that the daemon ends with the error `timeout`. */
    public const SHORTEST_WAIT_MS = 1.0;

    /**
     * Returns whether the session's own locks keep a waiting request from ever being granted.
     *
     * @param array<Request> $table the open requests of the session
     * @param float $wait the request's whole wait in seconds, or INF
     * @param float $defaultMaxHold the daemon's lock.max_hold in seconds, or INF
     */
    public static function isHopeless(
        Request $inner,
        array $table,
        float $wait,
        float $defaultMaxHold,
    ): bool {
        if ($wait * 1000 <= self::SHORTEST_WAIT_MS) {
            return false;
        }
        // A handler might release the outer lock. But the workers of Symfony and Laravel always
        // have handlers, so a wait without a limit must still end.
        $hasHadTime = $wait === INF && Seconds::now() >= $inner->createdAt + $inner->timeout;
        if (Signals::areAsynchronous() && !$hasHadTime) {
            return false;
        }
        $lasting = array_filter(
            self::outerLocks($inner, $table),
            // A lock without a reply is being confirmed, and might turn out to be lost.
            fn (Request $outer): bool => $outer->reply !== null && $outer->loss === null
                && $outer->expiresAt >= $inner->createdAt + $wait
                && self::earliestEnd($outer, $defaultMaxHold) >= $inner->createdAt + $wait,
        );
        foreach ($inner->keys() as $key) {
            if (self::exclude(self::withKey($lasting, $key), $inner)) {
                return true;
            }
        }
        return false;
    }

    /**
     * Returns the error of a refused request. If it has waited for its own session, that says so.
     *
     * @param array<Request> $table the open requests of the session
     */
    public static function error(Request $inner, array $table): RlockException
    {
        $error = $inner->error();
        if (!$error instanceof TimeoutException || $error->reason !== 'timeout') {
            return $error;
        }
        $locks = self::outerLocks($inner, $table);
        foreach ($inner->keys() as $key) {
            $outer = self::withKey($locks, $key);
            // A second reader only waits if a writer is ahead of it, which waits for the first.
            $isBehindWriter = $outer !== [] && self::kind($inner) === 'shared'
                && $key === ($error->data['key'] ?? null);
            if ($isBehindWriter || self::exclude($outer, $inner)) {
                $name = $inner->keys() === [$key] ? 'the key' : Keys::quote($key);
                $message = "{$error->getMessage()}: this process has already acquired $name and"
                    . ' has not released it; locks are not reentrant';
                return new TimeoutException($error->reason, $message, $error->data);
            }
        }
        return $error;
    }

    /**
     * @param array<Request> $table
     * @return array<Request> the locks in use that have a key in common with $inner
     */
    private static function outerLocks(Request $inner, array $table): array
    {
        $keys = array_flip(array_filter($inner->keys(), is_string(...)));
        return array_filter($table, fn (Request $open): bool => $open->isInUse()
            && array_intersect_key(array_flip($open->keys()), $keys) !== []);
    }

    /**
     * @param array<Request> $locks
     * @return array<Request>
     */
    private static function withKey(array $locks, mixed $key): array
    {
        $hasKey = fn (Request $lock): bool => in_array($key, $lock->keys(), true);
        return array_filter($locks, $hasKey);
    }

    /** @param array<Request> $holders locks that hold one of the keys of $inner */
    private static function exclude(array $holders, Request $inner): bool
    {
        $kind = self::kind($inner);
        $permits = $inner->params['permits'] ?? 1;
        foreach ($holders as $holder) {
            $permits += $holder->params['permits'] ?? 1;
            if ($kind === 'exclusive' || self::kind($holder) !== $kind) {
                return true;
            }
            if ($kind === 'semaphore' && $permits > $inner->params['limit']) {
                return true;
            }
        }
        return false;
    }

    /** @return 'exclusive'|'shared'|'semaphore' */
    private static function kind(Request $lock): string
    {
        return isset($lock->params['limit']) ? 'semaphore' : $lock->params['mode'] ?? 'exclusive';
    }

    /** Returns the earliest time at which max_hold can end a lock, or INF. */
    private static function earliestEnd(Request $lock, float $defaultMaxHold): float
    {
        if (!array_key_exists('max_hold_ms', $lock->params)) {
            return $lock->createdAt + $defaultMaxHold;
        }
        return $lock->createdAt + ($lock->params['max_hold_ms'] ?? INF) / 1000;
    }
}
