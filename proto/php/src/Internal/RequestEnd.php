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

    /**
     * Returns a resource that calls $callback when it is closed. The callback can use all older
     * resources, but must not load a class.
     *
     * @return resource
     */
    public static function watch(\Closure $callback): mixed
    {
        stream_filter_register(self::NAME, self::class);
        $stream = fopen('php://memory', 'r') ?: throw new \RuntimeException('cannot open a stream');
        stream_filter_append($stream, self::NAME, STREAM_FILTER_READ, $callback);
        return $stream;
    }

    public function onClose(): void
    {
        ($this->params)();
    }
}
