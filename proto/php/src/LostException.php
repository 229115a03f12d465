<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock;

/** The lock is no longer held, so the work under it might not have been protected. */
final class LostException extends RlockException
{
}
