<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock;

use Rlock\Internal\Keys;
use Rlock\Internal\Platform;
use Rlock\Internal\Request;
use Rlock\Internal\Seconds;
use Rlock\Internal\Session;

/**
 * A granted lock. The daemon renews it until release() is called or the request ends. The daemon's
 * lock.rest_after_loss applies to each lock that ends without release().
 */
final class Lock
{
    /** The daemon refuses a longer ttl. */
    private const MAX_TTL = 86_400.0;

    /** The fencing token. If the lock has several keys, this is the token of the lowest key. */
    public readonly int $fence;

    /** @var array<int> The fencing token of each key. */
    public readonly array $fences;

    /** @internal Locks come from Client. */
    public function __construct(
        private readonly Session $session,
        private readonly Request $request,
    ) {
        /** @var array{fence: int, fences: array<int>} $grant */
        $grant = $request->result();
        $this->fence = $grant['fence'];
        $this->fences = $grant['fences'];
    }

    /**
     * Calls $work with this lock, releases the lock, and returns the result of $work.
     *
     * @template T
     * @param callable(Lock): T $work
     * @return T
     * @throws LostException if the lock was lost. An exception of $work takes precedence. $work is
     *     not called if the lock was released before, or belongs to the parent of this process.
     * @throws UnavailableException if that is unknown, although $work has finished
     * @throws \LogicException if $work returns a generator, which would run after the release
     */
    public function run(callable $work): mixed
    {
        $hasReturned = false;
        try {
            $this->requireOwnership();
            $result = $work($this);
            $this->refuseGenerator($result);
            $hasReturned = true;
        } finally {
            // A fiber that is destroyed during the work runs this block, but no `catch`.
            try {
                $this->release();
            } catch (RlockException $failure) {
                // Otherwise, the caller needs to know why its work has failed.
                if ($hasReturned) {
                    throw $failure;
                }
            }
        }
        return $result;
    }

    /**
     * @internal Like run(), but the release reports whether $work has succeeded.
     *
     * @param callable(Lock): mixed $work
     */
    public function runAsJob(callable $work): void
    {
        $this->run(function () use ($work): void {
            $status = Request::JOB_FAILED;
            try {
                $this->request->isHandedOut = true;
                if ($work($this) instanceof \Generator) {
                    throw new \LogicException('a job cannot be a generator: nothing would run it');
                }
                $status = Request::JOB_SUCCEEDED;
            } finally {
                $this->request->exitStatus = $status;
            }
        });
    }

    /** @internal Throws if the result of work under this lock is work that is yet to be done. */
    public function refuseGenerator(mixed $result): void
    {
        if ($result instanceof \Generator) {
            $problem = 'a generator would run after the release: acquire the lock inside it';
            throw new \LogicException(Keys::append($problem, $this->request->keys()));
        }
    }

    /**
     * Asks the daemon, but not Redis, whether the lock is still held, and returns for how many
     * seconds that is certain. If the daemon does not reply, a job's lock is certain until its
     * lease might expire.
     *
     * @throws LostException if the lock was lost or released
     * @throws UnavailableException if the daemon does not reply; a later check can still succeed
     */
    public function check(): float
    {
        $this->requireOwnership();
        try {
            return $this->session->check($this->request);
        } catch (RlockException $failure) {
            throw $failure->addKeys($this->request->keys());
        }
    }

    /** Like check(), but returns false unless the daemon confirms the lock. */
    public function isValid(): bool
    {
        try {
            $this->check();
            return true;
        } catch (RlockException) {
            return false;
        }
    }

    /** Returns whether others have begun to wait. The lock must have been acquired with $wanted. */
    public function isWanted(): bool
    {
        return $this->isValid() && $this->request->isWanted;
    }

    /** Renews the lease in Redis now, optionally with another ttl or note. */
    public function refresh(?float $ttl = null, ?string $note = null): void
    {
        try {
            $params = ['lock' => $this->request->id] + Seconds::toParams(compact('ttl'));
            if ($note !== null) {
                $params['note'] = $note;
            }
            $this->check();
            $this->request->hasChosenTtl = $this->request->hasChosenTtl || $ttl !== null;
            try {
                // Without a reply, the lease can have either ttl.
                $this->request->ttl = max($this->request->ttl, min($ttl ?? 0.0, self::MAX_TTL));
                $lease = $this->session->call('refresh', $params, $this->request->timeout);
                $this->request->ttl = $lease['ttl_ms'] / 1000;
            } finally {
                if ($ttl !== null || !$this->request->isJob()) {
                    $this->request->forgetValidity(); // a shorter ttl outdates it
                }
            }
        } catch (RlockException $failure) {
            throw $failure->addKeys($this->request->keys());
        }
    }

    /**
     * Releases the lock. It does nothing if it is called again, in a forked child, or during the
     * work of Client::runJob().
     *
     * If the daemon is down, a web request waits for the client's timeout, and after the restart
     * its key is free within the ttl, or within 60 seconds if that is more. A script waits for 30
     * seconds, and then starts a PHP process that delivers the release. That process ends with the
     * lease or the script. A script that has passed a ttl, or cannot start a process, itself waits
     * until the lease has expired. The call then returns normally if the lock was certain until the
     * release, and the key stays locked for $atLeast in any case. A job without $onSuccess waits
     * for a quarter of its period instead of 30 seconds if that is longer.
     *
     * In these cases, the key can stay locked until the script's next call or its end:
     *
     * - The script stops waiting: because of the client's timeout, after 8 seconds if it handles or
     *   blocks SIGTERM or SIGINT, or by an exception from a signal handler. In the first two cases,
     *   the client warns through error_log().
     * - The script still holds another lock. It then waits for only 5 seconds, and the long wait
     *   comes at the release of its last lock.
     * - The lock shares its lease with a holder on this host that has a longer ttl, and the daemon
     *   returns between the two ttls.
     *
     * The same can happen if the daemon crashes just before it delivers a grant, and the wait for
     * the lock ends before the daemon is back.
     *
     * @throws LostException if the lock was lost, so that the work was not protected
     * @throws UnavailableException if that is unknown, because the daemon does not reply
     */
    public function release(): void
    {
        $request = $this->request;
        if ($request->isJob() && $request->isHandedOut && $request->exitStatus === null) {
            return;
        }
        try {
            if ($this->session->has($request)) {
                $this->session->release($request);
            }
        } catch (RlockException $failure) {
            throw $failure->addKeys($request->keys());
        }
    }

    /**
     * @internal Continues a release that has timed out, as if the client had no timeout.
     *
     * @param ?\Closure(): bool $isStopping as for Session::awaitUnlock()
     */
    public function awaitRelease(?\Closure $isStopping = null): void
    {
        $this->session->awaitUnlock($this->request, $isStopping);
    }

    /**
     * @internal Keeps the key locked for $seconds from now, unless release() is called, even if
     * leave() is called or the request ends. A lock that has a lifetime also ends after that time.
     *
     * @param bool $isLifetime whether the lock gets a lifetime. The daemon cannot remove one.
     * @throws LostException if the lock was lost or released
     */
    public function keepFor(float $seconds, bool $isLifetime): void
    {
        $this->requireOwnership();
        $this->request->keepUntil = Seconds::now() + $seconds;
        try {
            if ($isLifetime) {
                $this->session->sendLifetime($this->request);
            } else {
                $this->session->check($this->request);
            }
        } catch (RlockException $failure) {
            throw $failure->addKeys($this->request->keys());
        }
    }

    /** @internal Returns whether the daemon ends this lock at a time from keepFor(). */
    public function hasLifetime(): bool
    {
        return $this->request->expiresAt < INF;
    }

    /** @internal Lets the lock end at the time from keepFor(), if any. A refusal is only logged. */
    public function leave(): void
    {
        if ($this->request->keepUntil === null || !$this->session->has($this->request)) {
            return;
        }
        try {
            $this->session->leave($this->request);
        } catch (LostException | UnavailableException) {
            // The program no longer works under the lock, and the session repeats the unlock.
        } catch (RlockException $refusal) {
            $problem = "rlockd has freed a key before its ttl: {$refusal->getMessage()}";
            Platform::warn(Keys::append($problem, $this->request->keys()));
        }
    }

    /** Returns the keys and the last known state, without asking the daemon. */
    public function __toString(): string
    {
        $state = $this->state();
        $text = self::class . ' ' . Keys::label($this->request->keys()) . ": $state";
        return $state === 'held' ? "$text, fencing token $this->fence" : $text;
    }

    /** @return array<string, mixed> Leaves out the session, whose name is a secret. */
    public function __debugInfo(): array
    {
        $keys = $this->request->keys();
        return ['keys' => $keys, 'state' => $this->state(), 'fences' => $this->fences];
    }

    /** @return array<mixed> */
    public function __serialize(): array
    {
        throw new \LogicException('a lock cannot be serialized, because it ends with its request');
    }

    private function state(): string
    {
        return match (true) {
            $this->request->loss !== null => 'lost',
            $this->session->has($this->request) => 'held',
            $this->session->isInherited() => 'belongs to the parent process',
            default => 'released',
        };
    }

    private function requireOwnership(): void
    {
        if (!$this->session->has($this->request)) {
            $loss = new LostException('not_held', 'this process does not hold the lock any more');
            throw $loss->addKeys($this->request->keys());
        }
    }
}
