<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// usage: php outage_client.php [WORD...]
//
// The program in PHP for test_c_and_php_outages.c, which describes its dialogue. The words are
// options of the lock: job, on_success, ttl and refresh.

namespace Rlock\Internal;

use Rlock\Client;
use Rlock\Lock;

require __DIR__ . '/../../../../proto/php/src/autoload.php';

/** Replaces PHP's function in the library, because only a timeout follows the tests' clock. */
function usleep(int $microseconds): void
{
    $ends = stream_socket_pair(STREAM_PF_UNIX, STREAM_SOCK_STREAM, 0);
    stream_set_timeout($ends[0], 0, $microseconds);
    fread($ends[0], 1);
}

function reportAndWait(string $text): void
{
    echo "$text\n";
    if (fgets(STDIN) === false) {
        exit;
    }
}

$has = fn (string $word): bool => in_array($word, $argv, true);
$work = function (Lock $lock) use ($has): void {
    if ($has('refresh')) {
        $lock->refresh(ttl: 120);
        $lock->check();
    }
    reportAndWait('works');
    if ($has('check')) {
        reportAndWait($lock->isValid() ? 'valid' : 'not valid');
    }
};

$client = new Client();
$ttl = $has('ttl') ? 120 : null;
if ($has('job')) {
    $client->runJob('k', $work, 86400, onSuccess: $has('on_success'), ttl: $ttl);
} else {
    $client->lock('k', ttl: $ttl)->run($work);
}
reportAndWait('released');
$lock = $client->lock('k', wait: 0);
reportAndWait('works');
reportAndWait($lock->isValid() ? 'valid' : 'not valid');
