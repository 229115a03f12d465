<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Laravel;

use Illuminate\Contracts\Config\Repository;

/** @internal The options in config/rlock.php. */
final class Settings
{
    /** The daemon's limits for a ttl, in seconds. */
    private const MIN_TTL = 0.1;
    private const MAX_TTL = 86_400;

    public readonly ?string $socket;

    /** Separates applications that share a Redis. By default, it is the prefix of their cache. */
    public readonly string $prefix;

    /**
     * The expiry of each lease in seconds, or null for the daemon's lease.ttl. An outage can thus
     * end a lock sooner than Laravel's own, which by default lasts a day for a task, and never
     * expires for a job.
     */
    public readonly ?float $ttl;

    public function __construct(Repository $config)
    {
        $this->socket = self::text($config, 'rlock.socket');
        $cachePrefix = self::text($config, 'cache.prefix') ?? 'laravel';
        $this->prefix = self::text($config, 'rlock.prefix') ?? "$cachePrefix:";
        $this->ttl = self::parseTtl($config->get('rlock.ttl'));
    }

    /** Also accepts a numeric string, which is what env() returns. */
    private static function parseTtl(mixed $value): ?float
    {
        if ($value === null) {
            return null;
        }
        if (is_numeric($value) && $value >= self::MIN_TTL && $value <= self::MAX_TTL) {
            return (float) $value;
        }
        $range = 'from ' . self::MIN_TTL . ' to ' . self::MAX_TTL;
        $found = is_scalar($value) ? var_export($value, true) : get_debug_type($value);
        throw new \InvalidArgumentException(
            "the option rlock.ttl must be a number of seconds $range, not $found"
        );
    }

    private static function text(Repository $config, string $name): ?string
    {
        $value = $config->get($name);
        if ($value !== null && !is_string($value)) {
            throw new \InvalidArgumentException("the option $name must be a string");
        }
        return $value;
    }
}
