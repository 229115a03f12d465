<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Laravel;

use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Contracts\Events\Dispatcher;
use Illuminate\Queue\Events\JobProcessed;
use Illuminate\Queue\Events\Looping;
use Illuminate\Queue\Middleware\WithoutOverlapping as CacheMiddleware;
use Illuminate\Queue\Worker;
use Rlock\Client;
use Rlock\Internal\Request;
use Rlock\Internal\Session;
use Rlock\Internal\Signals;
use Rlock\Lock;
use Rlock\RlockException;

/**
 * Replaces Laravel's job middleware of the same name. The lock ends with the job or its worker, so
 * expireAfter() has no effect. The attempt fails with an exception if the daemon or Redis is down,
 * or if the job's key is not a valid key. A lost lock is reported, and does not fail the job.
 */
class WithoutOverlapping extends CacheMiddleware
{
    /** Marks a container whose worker already retries unlocks. */
    private const RETRIES_UNLOCKS = 'rlock.retries_unlocks';

    /** The lock of the last job that has returned. */
    private static ?Lock $lastLock = null;

    /** @param callable(mixed): mixed $next */
    public function handle(mixed $job, mixed $next): mixed
    {
        $container = Container::getInstance();
        self::retryUnlocksBetweenJobs($container);
        $settings = $container->make(Settings::class);
        // A long release could let the job time out before the queue has deleted it.
        $client = new Client($settings->socket, Request::DEFAULT_TIMEOUT);
        $lock = $client->tryLock($settings->prefix . $this->getLockKey($job), ttl: $settings->ttl);
        if ($lock === null) {
            if ($this->releaseAfter !== null) {
                $job->release($this->releaseAfter);
            }
            return null;
        }
        $hasReturned = false;
        try {
            $result = $next($job);
            $lock->refuseGenerator($result);
            $hasReturned = true;
            return $result;
        } finally {
            try {
                $lock->release();
            } catch (RlockException $loss) {
                // If the exception were thrown, the queue would repeat a job that has finished.
                $container->make(ExceptionHandler::class)->report($loss);
            }
            if ($hasReturned) {
                self::$lastLock = $lock;
            } else {
                self::awaitRelease($lock); // no JobProcessed follows
            }
        }
    }

    /** A worker records SIGTERM, so it can wait like any script unless that has arrived. */
    private static function awaitRelease(?Lock $lock): void
    {
        $lock?->awaitRelease(static function (): bool {
            foreach (array_column(debug_backtrace(), 'object') as $caller) {
                if ($caller instanceof Worker) {
                    return $caller->shouldQuit;
                }
            }
            return Signals::mightBeStopping(); // the job runs synchronously
        });
    }

    /**
     * If the daemon is down when a job ends, the next daemon keeps the lock for as long as the
     * worker lives. An idle worker makes no call that would deliver the unlock, and a paused one
     * fires no event. So the worker waits as soon as the queue has deleted the job.
     */
    private static function retryUnlocksBetweenJobs(Container $container): void
    {
        if ($container->bound(self::RETRIES_UNLOCKS) || !$container->bound(Dispatcher::class)) {
            return;
        }
        $container->instance(self::RETRIES_UNLOCKS, true);
        $events = $container->make(Dispatcher::class);
        $events->listen(JobProcessed::class, static function (): void {
            self::awaitRelease(self::$lastLock);
            self::$lastLock = null;
        });
        // The job's own clients can have unconfirmed unlocks, too.
        $events->listen(Looping::class, static function (): void {
            Session::retryUnlocks();
        });
    }
}
