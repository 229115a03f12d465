<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Laravel;

use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Queue\Middleware\WithoutOverlapping as CacheMiddleware;
use Rlock\Client;
use Rlock\RlockException;

/**
 * Replaces Laravel's job middleware of the same name. The lock ends with the job or its worker, so
 * expireAfter() has no effect.
 */
class WithoutOverlapping extends CacheMiddleware
{
    /** @param callable(mixed): mixed $next */
    public function handle(mixed $job, mixed $next): mixed
    {
        $container = Container::getInstance();
        $settings = $container->make(Settings::class);
        $client = new Client($settings->socket);
        $lock = $client->tryLock($settings->prefix . $this->getLockKey($job));
        if ($lock === null) {
            if ($this->releaseAfter !== null) {
                $job->release($this->releaseAfter);
            }
            return null;
        }
        try {
            return $next($job);
        } finally {
            try {
                $lock->release();
            } catch (RlockException $loss) {
                // If the exception were thrown, the queue would repeat a job that has finished.
                $container->make(ExceptionHandler::class)->report($loss);
            }
        }
    }
}
