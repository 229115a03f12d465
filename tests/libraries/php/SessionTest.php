<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** Runs the recipe for PHP's session lock under php-fpm, with sessions in Redis. */
final class SessionTest extends Stage
{
    public function testParallelRequestsKeepEachOthersChanges(): void
    {
        self::needRedisExtension();
        $this->writePage(self::example('php-session') . '
            echo $_SESSION["count"] = ($_SESSION["count"] ?? 0) + 1;
            file_put_contents("ids", session_id() . "\n", FILE_APPEND);
            while (!file_exists("go")) { usleep(1000); }');
        $options = "php_value[session.save_handler] = redis\n"
            . "php_value[session.save_path] = \"unix://$this->directory/redis.sock\"";
        [$one, $two] = [new Fpm($this, $this->one, $options), new Fpm($this, $this->two, $options)];

        $first = $one->request('page.php');
        self::await(fn () => $this->lines('ids'));
        $id = $this->lines('ids')[0];
        $second = $two->request('page.php', ['HTTP_COOKIE' => "PHPSESSID=$id"]);
        $this->two->awaitWaiters('shop:production:session/' . hash('sha256', $id), 1);
        $this->write('go', '');
        self::assertSame(['1', '2'], [Fpm::response($first), Fpm::response($second)]);

        $withArray = $one->request('page.php', ['HTTP_COOKIE' => 'PHPSESSID[]=x']);
        self::assertSame('1', Fpm::response($withArray));
    }

    public function testTheLockCoversTheLastStepsOfARequest(): void
    {
        $this->writePage('
            function report($step) {
                $isTaken = (new Rlock\Client())->inspect("a")["state"] === "held";
                file_put_contents("steps", $isTaken ? "$step\n" : "no lock\n", FILE_APPEND);
            }
            (new Rlock\Client())->lock("a");
            register_shutdown_function(report(...), "shutdown function");
            $object = new class { function __destruct() { report("destructor"); } };
            session_set_save_handler(new class extends SessionHandler {
                function write($id, $data): bool { report("session"); return true; }
            }, false);
            session_start();');
        $fpm = new Fpm($this, $this->one, "php_value[session.save_path] = $this->directory");
        Fpm::response($fpm->request('page.php'));
        $this->two->awaitRelease('a');
        self::assertSame(['shutdown function', 'destructor', 'session'], $this->lines('steps'));
    }

    public function testAUserWhoCannotOpenTheSocketIsToldWhy(): void
    {
        $fpm = new Fpm($this, $this->one, 'php_flag[display_errors] = on');
        chmod($this->one->socket, 0);
        $this->writePage('(new Rlock\Client())->lock("a");');
        $body = Fpm::response($fpm->request('page.php'));
        self::assertStringContainsString('group rlockd', $body);
    }

    private function writePage(string $code): void
    {
        $this->write('page.php', "<?php require 'Rlock/autoload.php'; $code");
    }
}
