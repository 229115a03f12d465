<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// The schedule of a Laravel application; see schedulers.py. artisan.php loads it as app.php.

use Illuminate\Console\Scheduling\Schedule;

function work(): void
{
    echo "working\n";
    fgets(STDIN);
}

function schedule(Schedule $schedule): void
{
    $schedule->call(function (Rlock\Client $client): void {
        $ran = $client->runJob(getenv('KEY'), work(...), oncePer: (int) getenv('PERIOD'));
        echo $ran ? "ran\n" : "skipped\n";
    })->cron('*/' . getenv('TICK_MINUTES') . ' * * * *');
}
