<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// usage: php drop_in.php original|rlock
//
// Symfony Lock with RedisStore or RlockStore, for test_drop_ins.c, which describes the dialogue.

use Rlock\Symfony\RlockStore;
use Symfony\Component\Lock\Exception\LockConflictedException;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

require 'Symfony/Component/Lock/autoload.php';
require __DIR__ . '/../../../proto/php/src/autoload.php';

if ($argv[1] === 'original') {
    $redis = new Redis();
    $redis->connect(getenv('REDIS_SOCKET'));
    $factory = new LockFactory(new RedisStore($redis));
} else {
    $factory = new LockFactory(new RlockStore());
}

$locks = [];
$acquire = function (string $key, float $ttl, string $call) use ($factory, &$locks): bool {
    $lock = $factory->createLock($key, $ttl, autoRelease: false);
    $isAcquired = $call === 'read' ? $lock->acquireRead() : $lock->acquire($call === 'wait');
    if ($isAcquired) {
        $locks[] = $lock;
    }
    return $isAcquired;
};

while (($line = fgets(STDIN)) !== false) {
    [$key, $call, $seconds] = sscanf($line, '%s %s %f');
    try {
        $result = match ($call) {
            'acquire', 'wait', 'read' => $acquire($key, $seconds, $call),
            'refresh' => end($locks)->refresh($seconds),
            'owned' => end($locks)->isAcquired() && !end($locks)->isExpired(),
            'release' => end($locks)->release(),
            'drop' => $locks = [],
        };
    } catch (LockConflictedException) {
        $result = false;
    }
    echo $result === false ? "no\n" : "yes\n";
}
