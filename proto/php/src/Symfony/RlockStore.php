<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Symfony;

use Rlock\Client;
use Rlock\Internal\Keys;
use Rlock\Lock;
use Rlock\LostException;
use Rlock\RlockException;
use Rlock\TimeoutException;
use Symfony\Component\Lock\BlockingSharedLockStoreInterface;
use Symfony\Component\Lock\BlockingStoreInterface;
use Symfony\Component\Lock\Exception\LockConflictedException;
use Symfony\Component\Lock\Exception\LockStorageException;
use Symfony\Component\Lock\Key;

/**
 * A store for Symfony Lock. The resource is used as the key unchanged, as in RedisStore, so the two
 * stores exclude each other, unless Symfony's Redis connection adds a prefix. A resource must be a
 * valid key, so hash a name that is long or binary.
 *
 * Symfony's ttl is the lifetime of a lock, as in RedisStore: the lock ends then, and unless it is
 * released, a write lock lasts until then even if its process ends. There are two exceptions. The
 * default ttl of 300 seconds does not end a lock whose Key still exists, unless the lock has had
 * another ttl. A lock whose ttl is null ends with the request.
 *
 * isAcquired() and refresh() check the lock, and once isAcquired() has returned false, the lock has
 * ended. release() does not throw in an outage. A blocking call waits through a restart of the
 * daemon and through a stall, but fails when Redis has been unreachable for about 3 seconds.
 *
 * Another process cannot release a lock, and serializing an acquired key throws
 * UnserializableKeyException. So the store cannot serve lock.default.factory, whose keys
 * Messenger's DeduplicateMiddleware sends to the worker since Symfony 7.3.
 */
final class RlockStore implements BlockingStoreInterface, BlockingSharedLockStoreInterface
{
    /** The ttl in seconds that createLock() sets unless its caller chooses one. */
    private const DEFAULT_TTL = 300.0;

    /** The names of the states in which a Key keeps its KeyState. */
    private const READ = self::class . '.read';
    private const WRITE = self::class . '.write';

    /**
     * @param ?float $ttl the expiry of each lease in seconds; by default the daemon's lease.ttl. It
     *     is how long others wait if this host dies.
     */
    public function __construct(
        private readonly Client $client = new Client(),
        private readonly ?float $ttl = null,
    ) {
    }

    public function save(Key $key): void
    {
        $this->acquire($key, self::WRITE, blocking: false);
    }

    public function waitAndSave(Key $key): void
    {
        $this->acquire($key, self::WRITE, blocking: true);
    }

    public function saveRead(Key $key): void
    {
        $this->acquire($key, self::READ, blocking: false);
    }

    public function waitAndSaveRead(Key $key): void
    {
        $this->acquire($key, self::READ, blocking: true);
    }

    /** Symfony calls this after each acquisition with a ttl, and for refresh(). */
    public function putOffExpiration(Key $key, float $ttl): void
    {
        $lock = self::lockOf($key)
            ?? throw new LockConflictedException(Keys::quote((string) $key) . ' is not locked');
        // Work can take longer than a ttl that nobody has chosen. CombinedStore passes a bit less.
        $isLifetime = ceil($ttl) !== self::DEFAULT_TTL || $lock->hasLifetime();
        if ($isLifetime) {
            $key->reduceLifetime($ttl);
        }
        try {
            $lock->keepFor($ttl, $isLifetime);
        } catch (LostException $loss) {
            $this->delete($key);
            throw new LockConflictedException($loss->getMessage(), previous: $loss);
        } catch (RlockException $failure) {
            throw new LockStorageException($failure->getMessage(), previous: $failure);
        }
    }

    /** Symfony never releases a lock that does not exist, so an unconfirmed lock is ended here. */
    public function exists(Key $key): bool
    {
        if (self::lockOf($key)?->isValid()) {
            return true;
        }
        $this->delete($key);
        return false;
    }

    public function delete(Key $key): void
    {
        try {
            self::lockOf($key)?->release();
        } catch (RlockException) {
            // The lock has ended all the same. Symfony's stores do not report a loss here.
        }
        // Before the release, this would leave the lock to expire.
        $key->removeState(self::READ);
        $key->removeState(self::WRITE);
    }

    private function acquire(Key $key, string $mode, bool $blocking): void
    {
        if ($this->exists($key)) {
            if ($key->hasState($mode)) {
                // Symfony has reset the Key's lifetime. RedisStore then begins one of 300 seconds.
                if (self::lockOf($key)->hasLifetime()) {
                    $this->putOffExpiration($key, self::DEFAULT_TTL);
                }
                return;
            }
            $change = $mode === self::READ ? 'a write to a read' : 'a read to a write';
            $name = Keys::quote((string) $key);
            throw new LockStorageException(
                "rlockd cannot change $name from $change lock: release the lock first"
            );
        }
        $shared = $mode === self::READ;
        try {
            $lock = $blocking
                ? $this->client->lockUnlessOutage((string) $key, $shared, $this->ttl)
                : $this->client->lock((string) $key, wait: 0, ttl: $this->ttl, shared: $shared);
        } catch (TimeoutException $failure) {
            throw new LockConflictedException($failure->getMessage(), previous: $failure);
        } catch (RlockException $failure) {
            throw new LockStorageException($failure->getMessage(), previous: $failure);
        }
        $key->markUnserializable();
        $key->setState($mode, new KeyState($lock));
    }

    private static function lockOf(Key $key): ?Lock
    {
        foreach ([self::READ, self::WRITE] as $mode) {
            $state = $key->hasState($mode) ? $key->getState($mode) : null;
            if ($state instanceof KeyState) {
                return $state->lock;
            }
        }
        return null;
    }
}
