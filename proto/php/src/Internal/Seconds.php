<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

use Rlock\RlockException;

/** @internal Programs count in seconds, and the protocol in milliseconds. */
final class Seconds
{
    /** The parameter of the protocol for each argument. */
    private const PARAMS = [
        'wait' => 'wait_ms',
        'ttl' => 'ttl_ms',
        'atLeast' => 'at_least_ms',
        'maxHold' => 'max_hold_ms',
        'oncePer' => 'once_per_ms',
        'overdue' => 'overdue_ms',
    ];

    /** Reads the monotonic clock. */
    public static function now(): float
    {
        return hrtime(true) / 1e9;
    }

    /**
     * Converts arguments to parameters. It leaves out null, and turns INF into "no limit".
     *
     * @param array<key-of<self::PARAMS>, ?float> $arguments
     * @return array<string, ?float>
     */
    public static function toParams(array $arguments): array
    {
        $params = [];
        foreach (array_filter($arguments, is_float(...)) as $name => $seconds) {
            if (is_nan($seconds) || $seconds < 0) {
                throw new RlockException('invalid_params', "$name must be 0 or more seconds");
            }
            $milliseconds = round(min($seconds * 1000, PHP_FLOAT_MAX)); // JSON has no infinity
            $params[self::PARAMS[$name]] = $seconds === INF ? null : $milliseconds;
        }
        return $params;
    }

    /** Rewrites the daemon's refusal of a parameter, so that it names the argument and its unit. */
    public static function explain(string $message): string
    {
        $message = preg_replace('/^job\./', '', $message) ?? $message;
        if (preg_match('/^(\w+_ms) must be an integer from (\d+) to (\d+)/', $message, $found)) {
            [$least, $most] = [(int) $found[2] / 1000, (int) $found[3] / 1000];
            $message = "$found[1] must be from $least to $most seconds";
        }
        return strtr($message, array_flip(self::PARAMS) + ['with mode' => 'with shared']);
    }
}
