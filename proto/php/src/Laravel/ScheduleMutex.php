<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Laravel;

use Illuminate\Console\Events\ScheduledTaskFinished;
use Illuminate\Console\Scheduling\Event;
use Illuminate\Console\Scheduling\EventMutex;
use Illuminate\Console\Scheduling\ScheduleClearCacheCommand;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Contracts\Events\Dispatcher;
use Rlock\Client;
use Rlock\Internal\Platform;
use Rlock\Internal\Request;
use Rlock\RlockException;

/**
 * The scheduler's mutex for withoutOverlapping(). A task can outlive the scheduler: by design if it
 * runs in the background, and otherwise if the scheduler is killed. So a Keeper holds the lock.
 *
 * The lock is released after the task's `after` hooks; with runInBackground(), schedule:finish does
 * that. Laravel 8 releases the lock of a closure before its hooks. If only the scheduler is killed,
 * the lock lasts until the task and the processes that it has started have ended.
 *
 * While the daemon or Redis is down, each task delays the next ones by up to about 6 seconds.
 */
final class ScheduleMutex implements EventMutex
{
    private const MAX_NOTE_BYTES = 256;

    /** If the daemon is down, create() waits for it. Waiting twice would delay the other tasks. */
    private const EXISTS_TIMEOUT_SECONDS = 1.0;

    /** @var array<string, Keeper> The keepers that this process has started, by key. */
    private array $keepers = [];

    /** A forked child also finds the socket of an inherited keeper, but must not stop it. */
    private readonly int|false $pid;

    public function __construct(
        private readonly Settings $settings,
        private readonly ExceptionHandler $handler,
        Dispatcher $events,
    ) {
        $this->pid = Platform::pid();
        $events->listen(ScheduledTaskFinished::class, function (ScheduledTaskFinished $run): void {
            $this->leaveToTask($run->task);
        });
    }

    public function create(Event $event): bool
    {
        $summary = (string) ($event->description ?? $event->command);
        if ($event->runInBackground && $event->user) {
            throw new \LogicException(
                "cannot prevent overlaps of \"$summary\": runInBackground() with user() hides the "
                . "task behind sudo; run the scheduler as that user instead"
            );
        }
        // Laravel 13 would release the lock at SIGTERM, while the task still runs.
        if (property_exists($event, 'releaseOnTerminationSignals')) {
            $event->releaseOnTerminationSignals = false;
        }
        $key = $this->keyOf($event);
        $note = mb_strcut(mb_scrub($summary, 'UTF-8'), 0, self::MAX_NOTE_BYTES, 'UTF-8');
        try {
            $keeper = Keeper::start($this->settings, $key, $note);
        } catch (RlockException $failure) {
            throw $failure->addKeys($key);
        }
        if ($keeper === null) {
            return false;
        }
        $this->keepers[$key] = $keeper;
        return true;
    }

    /** Must not throw, because an exception would end the scheduler with all its tasks. */
    public function exists(Event $event): bool
    {
        $key = $this->keyOf($event);
        if ($event->onOneServer) {
            return $this->mustLeaveToOthers($key);
        }
        try {
            return $this->isTaken($key, self::EXISTS_TIMEOUT_SECONDS);
        } catch (RlockException) {
            return false; // create() tries again, and its exception fails only this task
        }
    }

    /** Releases the lock if this process belongs to the run of the task that holds it. */
    public function forget(Event $event): void
    {
        // A task, such as a deployment, might clear stale locks. Its own lock is not one of them.
        $callers = array_column(debug_backtrace(DEBUG_BACKTRACE_IGNORE_ARGS), 'class');
        if (in_array(ScheduleClearCacheCommand::class, $callers, true)) {
            return;
        }
        $key = $this->keyOf($event);
        $keeper = $this->keepers[$key] ?? null;
        unset($this->keepers[$key]);
        if ($this->pid === Platform::pid()) {
            $keeper ??= Keeper::inherited($key);
        }
        try {
            $keeper?->stop();
        } catch (RlockException $loss) {
            $this->handler->report($loss->addKeys($key));
        }
    }

    /**
     * Laravel assigns a task with onOneServer() to this host before it calls create(). If that call
     * then failed, no host would run the task. So the host first proves that it can lock. It uses
     * another key, because the host that has got the task must find the real key free.
     */
    private function mustLeaveToOthers(string $key): bool
    {
        try {
            $this->probe($key);
            return $this->isTaken($key, Request::DEFAULT_TIMEOUT);
        } catch (RlockException $failure) {
            $this->handler->report($failure->addKeys($key));
            return true;
        }
    }

    private function probe(string $key): void
    {
        try {
            Keeper::start($this->settings, "$key:probe", 'onOneServer() probe')?->stop();
        } catch (RlockException $failure) {
            // The real key has the same ttl, so the daemon would deny that key, too.
            if (($failure->data['why'] ?? null) === 'max_ttl') {
                throw $failure;
            }
            // The keeper has reached the daemon, which might still accept the real key.
            if (!in_array($failure->reason, ['denied', 'invalid_params'], true)) {
                throw $failure;
            }
        }
    }

    private function isTaken(string $key, float $timeout): bool
    {
        $client = new Client($this->settings->socket, $timeout);
        if ($client->inspect($key)['state'] === 'free') {
            return false;
        }
        // Another host keeps the key for a moment after its release. Only a try can tell.
        $lock = $client->tryLock($key);
        $lock?->release();
        return $lock === null;
    }

    /** Detaches from a task in the background, so that later tasks do not inherit its lock. */
    private function leaveToTask(Event $event): void
    {
        $key = $this->keyOf($event);
        if ($event->runInBackground && isset($this->keepers[$key])) {
            $this->keepers[$key]->detach();
            unset($this->keepers[$key]);
        }
    }

    private function keyOf(Event $event): string
    {
        return $this->settings->prefix . $event->mutexName();
    }
}
