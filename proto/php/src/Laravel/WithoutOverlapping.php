<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Laravel;

use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Contracts\Events\Dispatcher;
use Illuminate\Queue\Events\Looping;
use Illuminate\Queue\Middleware\WithoutOverlapping as CacheMiddleware;
use Rlock\Client;
use Rlock\Internal\Session;
use Rlock\RlockException;

/**
 * Replaces Laravel's job middleware of the same name. The lock ends with the job or its worker, so
 * expireAfter() has no effect.
 */
class WithoutOverlapping extends CacheMiddleware
{
    /** Marks a container whose worker already retries unlocks. */
    private const RETRIES_UNLOCKS = 'rlock.retries_unlocks';

    /** @param callable(mixed): mixed $next */
    public function handle(mixed $job, mixed $next): mixed
    {
        $container = Container::getInstance();
        self::retryUnlocksBetweenJobs($container);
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

    /**
     * If the daemon is down when a job ends, the next daemon keeps the lock for as long as the
     * worker lives. An idle worker makes no call that would deliver the unlock.
     */
    private static function retryUnlocksBetweenJobs(Container $container): void
    {
        if ($container->bound(self::RETRIES_UNLOCKS) || !$container->bound(Dispatcher::class)) {
            return;
        }
        $container->instance(self::RETRIES_UNLOCKS, true);
        $container->make(Dispatcher::class)->listen(Looping::class, static function (): void {
            Session::retryUnlocks();
        });
    }
}
