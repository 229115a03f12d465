<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

// The web page of a Laravel application in the current directory, which calls pay(7) of pay.php.
// A request that has charged the order does not commit until the file "go" exists.

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Foundation\Application;
use Illuminate\Foundation\Exceptions\Handler;
use Illuminate\Foundation\Http\Kernel;
use Illuminate\Http\Request;
use Illuminate\Support\Facades\DB;

require 'Illuminate/autoload.php';
require 'Rlock/autoload.php';
require 'app.php';
require 'pay.php';

function charge(int $order): void
{
    $GLOBALS['hasCharged'] = true;
    file_put_contents('charges', "$order\n", FILE_APPEND);
}

$app = new Application(getcwd());
$app->singleton(ExceptionHandler::class, Handler::class);
$kernel = $app->make(Kernel::class);
$app->instance('request', $request = Request::capture());
$kernel->bootstrap();

DB::connection()->setPdo(new class ('sqlite:shop.db') extends PDO {
    public function commit(): bool
    {
        if (isset($GLOBALS['hasCharged'])) {
            touch('commits');
            while (!file_exists('go')) {
                usleep(1000);
            }
        }
        return parent::commit();
    }
});

$route = $app['router']->get('/', function (): string {
    pay(7);
    return 'paid';
});
if ($_SERVER['HAS_TRANSACTION']) {
    $transaction = fn ($request, $next) => DB::transaction(fn () => $next($request));
    $app['router']->aliasMiddleware('transaction', $transaction);
    $route->middleware('transaction');
}
$kernel->handle($request)->send();
