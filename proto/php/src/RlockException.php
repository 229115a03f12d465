<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock;

/** A call has failed. Subclasses stand for the failures that programs usually handle. */
class RlockException extends \RuntimeException
{
    /**
     * @param string $reason the name of the error in the protocol, such as "timeout" or "denied"
     * @param array<string, mixed> $data the details from the daemon, such as "holder" or "why"
     */
    final public function __construct(
        public readonly string $reason,
        string $message,
        public readonly array $data = [],
    ) {
        parent::__construct($message);
    }
}
