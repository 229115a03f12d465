<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// Runs proto/cases.txt with the PHP client: one call and one outcome a line.

require __DIR__ . '/../../../proto/php/src/autoload.php';

$toArguments = function (array $params): array {
    $times = ['wait_ms' => 'wait', 'ttl_ms' => 'ttl'];
    $times += ['at_least_ms' => 'atLeast', 'max_hold_ms' => 'maxHold'];
    $arguments = [];
    foreach ($params as $name => $value) {
        if (isset($times[$name])) {
            $arguments[$times[$name]] = $value / 1000;
        } else {
            $arguments[$name === 'keys' ? 'key' : $name] = $value;
        }
    }
    return $arguments;
};

// The client reads only during a call, so a program has to ask until something has changed.
$until = function (callable $hasHappened): bool {
    while (!$hasHappened()) {
        usleep(1000);
    }
    return true;
};

$client = new Rlock\Client();
while (($line = fgets(STDIN)) !== false) {
    $arguments = $toArguments(json_decode($line, true));
    try {
        $seen = match (array_shift($arguments)) {
            'lock' => ['fence' => ($lock = $client->lock(...$arguments))->fence],
            'valid' => ['valid' => $lock->isValid()],
            'wanted' => ['wanted' => $until($lock->isWanted(...))],
            'lost' => ['lost' => $until(fn () => !$lock->isValid())],
            'refresh', 'note' => $lock->refresh(...$arguments),
            'unlock' => $lock->release(),
        };
    } catch (Rlock\RlockException $failure) {
        $seen = ['error' => $failure->reason];
    }
    echo json_encode((object) $seen), "\n";
}
