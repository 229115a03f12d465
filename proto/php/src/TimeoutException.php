<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock;

/** Others had the lock for the whole wait, or the caller's own process has it. */
final class TimeoutException extends RlockException
{
}
