<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock;

/** The daemon or Redis is down, or cannot grant the lock. */
final class UnavailableException extends RlockException
{
}
