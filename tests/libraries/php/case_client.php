<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// Runs proto/cases.txt with the PHP client: one call and one outcome a line.

require __DIR__ . '/../../../proto/php/src/autoload.php';

$toArguments = function (array $params): array {
    $times = ['wait_ms' => 'wait', 'ttl_ms' => 'ttl'];
    $times += ['at_least_ms' => 'atLeast', 'max_hold_ms' => 'maxHold'];
    $times += ['once_per_ms' => 'oncePer', 'overdue_ms' => 'overdue'];
    $names = ['keys' => 'key', 'on_success' => 'onSuccess'];
    $arguments = [];
    foreach ($params as $name => $value) {
        if (isset($times[$name])) {
            $arguments[$times[$name]] = $value / 1000;
        } else {
            $arguments[$names[$name] ?? $name] = $value;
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

$perform = function (string $work): void {
    if ($work === 'fails') {
        throw new DomainException();
    }
    if ($work === 'exits') {
        exit(0);
    }
    if ($work === 'waits') {
        pcntl_async_signals(true);
        pcntl_signal(SIGTERM, fn () => null);
        echo json_encode(['working' => true]), "\n";
        fgets(STDIN);
    }
};

$client = new Rlock\Client();
while (($line = fgets(STDIN)) !== false) {
    $arguments = $toArguments(json_decode($line, true));
    $work = fn () => $perform($arguments['work'] ?? 'returns');
    try {
        $seen = match (array_shift($arguments)) {
            'lock' => ['fence' => ($lock = $client->lock(...$arguments))->fence],
            'job' => ['ran' => $client->runJob(...['work' => $work] + $arguments)],
            'is_held' => ['held' => $client->isHeld(...$arguments)],
            'valid' => ['valid' => $lock->isValid()],
            'wanted' => ['wanted' => $until($lock->isWanted(...))],
            'lost' => ['lost' => $until(fn () => !$lock->isValid())],
            'refresh', 'note' => $lock->refresh(...$arguments),
            'unlock' => $lock->release(),
        };
    } catch (Rlock\RlockException $failure) {
        $seen = ['error' => $failure->reason, 'message' => $failure->getMessage()];
    } catch (DomainException) {
        $seen = ['error' => 'work'];
    }
    echo json_encode((object) $seen), "\n";
}
