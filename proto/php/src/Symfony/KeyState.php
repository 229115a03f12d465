<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Symfony;

use Rlock\Internal\RequestEnd;
use Rlock\Lock;

/**
 * @internal The lock of a Key. If the Key is freed without a release, the lock is left to expire.
 *
 * The garbage collector and the end of a request call destructors in any order, before they free
 * any object. So other destructors might still use or release the lock when this one runs. It only
 * creates a successor, whose destructor runs after them, or at once if the Key is being freed.
 */
final class KeyState
{
    private self $successor;

    public function __construct(
        public readonly Lock $lock,
        private readonly bool $isSuccessor = false,
    ) {
    }

    public function __destruct()
    {
        // The end of the session handles all locks, and waits only once for a daemon that is down.
        if (RequestEnd::$isShuttingDown) {
            return;
        }
        if ($this->isSuccessor) {
            $this->lock->leave();
        } else {
            $this->successor = new self($this->lock, isSuccessor: true);
        }
    }
}
