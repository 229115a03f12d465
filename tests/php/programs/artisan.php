<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// The console of a Laravel application in the current directory. The test provides config/, and
// app.php with the classes of the application and the function schedule().

use Illuminate\Console\Scheduling\Schedule;
use Illuminate\Contracts\Console\Kernel as KernelContract;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Foundation\Application;
use Illuminate\Foundation\Console\Kernel;
use Illuminate\Foundation\Exceptions\Handler;
use Symfony\Component\Console\Input\ArgvInput;
use Symfony\Component\Console\Output\ConsoleOutput;

require 'Illuminate/autoload.php';
require 'Rlock/autoload.php';
require 'app.php';

$app = new Application(getcwd());
$app->singleton(ExceptionHandler::class, Handler::class);
$kernel = new class ($app, $app['events']) extends Kernel {
    protected function schedule(Schedule $schedule): void
    {
        schedule($schedule);
    }
};
$app->instance(KernelContract::class, $kernel);
exit($kernel->handle(new ArgvInput(), new ConsoleOutput()));
