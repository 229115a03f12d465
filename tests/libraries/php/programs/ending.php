<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// A page that acquires a lock and then ends in the way that the request names. It appends the time
// to the file "alive" for as long as it can.

require 'Rlock/autoload.php';

$note = fn (string $file, int $number) => file_put_contents($file, "$number\n", FILE_APPEND);
$live = fn () => $note('alive', hrtime(true));
$forever = function (callable $work) use ($live): never {
    while (true) {
        $live();
        $work();
    }
};
$compute = fn () => array_sum(range(1, 30_000));
$exhaustMemory = function (): never {
    while (true) {
        $more[] = str_repeat('x', 100);
    }
};
$recurse = fn (callable $self) => $self($self);
$declareTwice = fn () => eval('class Exception {}');

ini_set('memory_limit', '4M');
$lock = (new Rlock\Client())->lock('a');
if ($_SERVER['WITH_CHILD']) {
    exec('sleep 600 >/dev/null 2>&1 &');
}
$note('worker', getmypid());
while (!file_exists('go') && $_SERVER['ENDING'] !== 'request_terminate_timeout') {
    usleep(1000);
}

register_shutdown_function($live);
$live();
match ($_SERVER['ENDING']) {
    'return' => null,
    'exit' => exit(1),
    'uncaught exception' => throw new DomainException(),
    'memory limit' => $exhaustMemory(),
    'endless recursion' => $recurse($recurse),
    'exit in a shutdown function' => register_shutdown_function(fn () => exit(1)),
    'fatal error in a shutdown function' => register_shutdown_function($declareTwice),
    'memory limit in a shutdown function' => register_shutdown_function($exhaustMemory),
    'max_execution_time' => set_time_limit(1) && $forever($compute),
    'aborted connection' => $forever(fn () => printf('%10000s', '') && usleep(1000)),
    'fastcgi_finish_request' => fastcgi_finish_request() && time_nanosleep(0, 200_000_000),
    default => $forever(fn () => usleep(1000)),
};
