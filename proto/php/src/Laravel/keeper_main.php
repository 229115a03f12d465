<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// usage: php keeper_main.php SOCKET KEY NOTE [TTL]
//
// Holds the lock of a scheduled task. Standard input is the socket that Keeper.php describes.

use Rlock\Client;
use Rlock\Internal\Request;
use Rlock\RlockException;

require __DIR__ . '/../autoload.php';

[, $socket, $key, $note] = $argv;
$ttl = isset($argv[4]) ? (float) $argv[4] : null;
$error = null;
try {
    // The end of this process frees the key, so the release need not wait for the whole ttl.
    $client = new Client($socket, Request::DEFAULT_TIMEOUT);
    $lock = $client->lock($key, wait: 0, ttl: $ttl, note: $note);
    fwrite(STDIN, "null\n");
    stream_set_timeout(STDIN, 1);
    while (fgets(STDIN) === false && stream_get_meta_data(STDIN)['timed_out']) {
        $lock->isValid(); // returns to the session if the daemon was restarted
    }
    $lock->release();
} catch (RlockException $failure) {
    $data = ['reason' => $failure->reason] + $failure->data;
    $error = ['message' => "$note: {$failure->getMessage()}", 'data' => $data];
}
fwrite(STDIN, json_encode($error, JSON_INVALID_UTF8_SUBSTITUTE) . "\n");
