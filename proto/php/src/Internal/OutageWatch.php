<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

use Rlock\Lock;
use Rlock\RlockException;
use Rlock\UnavailableException;

/**
 * @internal Waits for one lock without a time limit, unless Redis is unreachable for a few seconds.
 *
 * The request has `fail_fast`, and is repeated after each failure. That alone cannot show when an
 * outage has ended, and does not affect a request behind a holder on the same host. So the daemon
 * is also asked for the state of Redis while the request keeps its place in the queue.
 */
final class OutageWatch
{
    private const MAX_OUTAGE_SECONDS = 3.0;
    private const PROBE_SECONDS = 0.5;
    private const RETRY_MICROSECONDS = 100_000;

    /** When the present outage was first noticed; null if Redis is reachable. */
    private ?float $downSince = null;
    private float $probeAt = 0.0;

    /** @param ?float $timeout that of the Client */
    public function __construct(
        private readonly Session $session,
        private readonly string $key,
        private readonly ?float $timeout,
    ) {
    }

    public function acquire(bool $shared, ?float $ttl): Lock
    {
        $params = ['key' => $this->key, 'wait_ms' => null, 'fail_fast' => true, 'renewed' => false];
        $params += Seconds::toParams(compact('ttl'));
        if ($shared) {
            $params['mode'] = 'shared';
        }
        while (true) {
            $this->probeAt = Seconds::now() + self::PROBE_SECONDS;
            try {
                return $this->session->acquire($params, $this->timeout, $this->probe(...));
            } catch (UnavailableException $failure) {
                if (!$this->shouldRetry($failure)) {
                    throw $failure;
                }
            }
            Platform::pause(self::RETRY_MICROSECONDS);
        }
    }

    private function shouldRetry(UnavailableException $failure): bool
    {
        // Redis is reachable, and a stall ends by itself.
        if (isset($failure->data['stall'])) {
            $this->downSince = null;
            return true;
        }
        // The failure is not the daemon's report about Redis, or the key is not a lock.
        $cause = $failure->data['last_error'] ?? '';
        if ($failure->data === [] || (is_string($cause) && str_starts_with($cause, 'WRONGTYPE'))) {
            return false;
        }
        return !$this->hasOutageLasted();
    }

    private function probe(): void
    {
        if (Seconds::now() < $this->probeAt) {
            return;
        }
        if (!$this->isRedisDown()) {
            $this->downSince = null;
        } elseif ($this->hasOutageLasted()) {
            $message = 'stopped waiting for ' . Keys::quote($this->key)
                . ': rlockd cannot reach Redis';
            throw new UnavailableException('unavailable', $message);
        }
        $this->probeAt = Seconds::now() + self::PROBE_SECONDS;
    }

    private function isRedisDown(): bool
    {
        try {
            $stats = $this->session->call('stats', [], $this->timeout);
            if ($stats['redis_up'] === 1 || $stats['stalled'] === 1) {
                return false;
            }
            // In a cluster, the master of this key might still work. The daemon asks that master,
            // unless the holder is on this host.
            $key = $this->session->call('inspect', ['key' => $this->key], $this->timeout);
            return $key['state'] === 'held';
        } catch (RlockException $failure) {
            // A daemon that restarts or does not reply says nothing about Redis.
            return isset($failure->data['last_error']);
        }
    }

    /** Notes that Redis is unreachable now, and returns whether it has been so for too long. */
    private function hasOutageLasted(): bool
    {
        $this->downSince ??= Seconds::now();
        return Seconds::now() - $this->downSince >= self::MAX_OUTAGE_SECONDS;
    }
}
