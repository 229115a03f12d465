<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Laravel;

use Illuminate\Contracts\Config\Repository;

/** @internal The options in config/rlock.php. */
final class Settings
{
    public readonly ?string $socket;

    /** Separates applications that share a Redis. By default, it is the prefix of their cache. */
    public readonly string $prefix;

    public function __construct(Repository $config)
    {
        $this->socket = self::text($config, 'rlock.socket');
        $cachePrefix = self::text($config, 'cache.prefix') ?? 'laravel';
        $this->prefix = self::text($config, 'rlock.prefix') ?? "$cachePrefix:";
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
