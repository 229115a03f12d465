<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// usage: php courier_main.php SOCKET SECONDS
//
// Delivers the last lines of a session. Standard input is the socket that Courier.php describes.

use Rlock\Internal\Connection;
use Rlock\Internal\Platform;
use Rlock\Internal\Seconds;
use Rlock\RlockException;
use Rlock\UnavailableException;

require __DIR__ . '/../autoload.php';

$deadline = Seconds::now() + (float) $argv[2];
// Later, a deployment might have removed the files.
class_exists(Connection::class);
class_exists(Platform::class);
class_exists(UnavailableException::class);
fwrite(STDIN, "\n");
$lines = json_decode((string) fgets(STDIN), flags: JSON_THROW_ON_ERROR);
stream_set_timeout(STDIN, 0, 50_000);
$connection = null;
do {
    // The clock is read first, so that the last attempt comes after the expiry.
    $hasExpired = Seconds::now() >= $deadline;
    try {
        if ($connection === null || $connection->hasEnded()) {
            $connection = new Connection($argv[1]);
            $connection->send($lines);
        }
        // A daemon that is about to end can still accept a connection, so only a reply is proof.
        while (($line = $connection->receive()) !== null) {
            if ((json_decode($line, true)['result'] ?? null) === 'bye') {
                exit;
            }
        }
    } catch (RlockException) {
        // The daemon is still down.
    }
} while (!$hasExpired && fgets(STDIN) === false && stream_get_meta_data(STDIN)['timed_out']);
