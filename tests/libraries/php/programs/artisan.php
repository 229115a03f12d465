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
use Symfony\Component\Console\Output\StreamOutput;

require 'Illuminate/autoload.php';
require 'Rlock/autoload.php';
require 'app.php';

// Symfony 6's ConsoleOutput duplicates stdout, and a task in the background would keep that copy
// open. Laravel's dumper makes a ConsoleOutput unless it has this format.
$_SERVER['VAR_DUMPER_FORMAT'] = 'server';

$app = new Application(getcwd());
$app->singleton(ExceptionHandler::class, Handler::class);
$kernel = new class ($app, $app['events']) extends Kernel {
    protected function schedule(Schedule $schedule): void
    {
        schedule($schedule);
    }
};
$app->instance(KernelContract::class, $kernel);
exit($kernel->handle(new ArgvInput(), new StreamOutput(STDOUT)));
