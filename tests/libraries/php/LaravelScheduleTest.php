<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** Runs Laravel's real scheduler on two hosts. The tasks are due in every minute. */
final class LaravelScheduleTest extends LaravelStage
{
    private const FOREGROUND = '$schedule->exec("sh task")->withoutOverlapping()';
    private const BACKGROUND = self::FOREGROUND . '->runInBackground()';
    private const CLOSURE = '$schedule->call(work(...))->name("work")->withoutOverlapping()';

    public static function commands(): array
    {
        return ['foreground' => [self::FOREGROUND], 'background' => [self::BACKGROUND]];
    }

    public static function tasks(): array
    {
        return self::commands() + ['closure' => [self::CLOSURE]];
    }

    public static function neighbours(): array
    {
        return [
            'another environment' => ['app', 'env', 'staging'],
            'another application' => ['app', 'name', 'Blog'],
            'another prefix of the cache' => ['cache', 'prefix', 'tenant'],
        ];
    }

    public static function restrictions(): array
    {
        $paths = implode(':', [sys_get_temp_dir(), get_include_path(), dirname(PHP_BINARY)]);
        $rows = ['no /proc' => ["open_basedir=$paths", 'open_basedir']];
        foreach (['getmypid', 'proc_open', 'readlink'] as $name) {
            $rows[$name] = ["disable_functions=$name", "$name.*disable_functions"];
        }
        return $rows;
    }

    /** @dataProvider tasks */
    public function testATaskNeverOverlapsAndRunsAgainAfterAKill(string $task): void
    {
        $this->schedule("$task;");
        $first = $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        self::assertStringStartsWith(self::PREFIX . 'framework/schedule-', $key);
        $this->assertSkipped($this->one);
        $this->assertSkipped($this->two);

        $first->killGroup();
        $this->two->awaitRelease($key);
        $second = $this->artisan($this->two, 'schedule:run');
        $this->awaitRun(2);
        $this->endTask();
        $second->finish();
        $this->one->awaitRelease($key);
        self::assertSame('', $this->log());
    }

    /** @dataProvider commands */
    public function testTheLockLastsUntilTheLastProcessOfTheTaskHasEnded(string $task): void
    {
        $this->write('task', 'trap "" TERM; echo $$ >>runs; read line <gate');
        $this->schedule("$task;");
        $scheduler = $this->artisan($this->one, 'schedule:run');
        $pid = $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $scheduler->kill();
        posix_kill(-$scheduler->pid, SIGTERM);
        $this->assertSkipped($this->two);
        posix_kill($pid, SIGKILL);
        $this->two->awaitRelease($key);
    }

    /** @dataProvider commands */
    public function testAProcessThatATaskLeavesBehindHoldsNothing(string $task): void
    {
        $this->write('task', 'sleep 600 & echo $$ >>runs; read line <gate');
        $this->schedule("$task;");
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $this->endTask();
        $this->two->awaitRelease($key);
    }

    public function testALaterTaskDoesNotInheritTheLock(): void
    {
        $this->schedule(self::BACKGROUND . '; $schedule->exec("touch later; sleep 600");');
        $this->artisan($this->one, 'schedule:run');
        $pid = $this->awaitRun(1);
        self::await(fn () => file_exists("$this->directory/later"));
        $key = $this->heldKey($this->one);
        $shell = (int) explode(' ', file_get_contents("/proc/$pid/stat"))[3];
        posix_kill($shell, SIGKILL); // so that schedule:finish does not run
        posix_kill($pid, SIGKILL);
        $this->two->awaitRelease($key);
    }

    public function testOfSeveralSchedulersThatStartTogetherOneRunsTheTask(): void
    {
        $this->schedule(self::BACKGROUND . '; Illuminate\Support\Facades\Event::listen(
            Illuminate\Console\Events\ScheduledTaskStarting::class,
            function () { echo "starting\n"; fgets(STDIN); });');
        $hosts = [$this->one, $this->one, $this->two];
        $schedulers = array_map(fn ($host) => $this->artisan($host, 'schedule:run', '-q'), $hosts);
        array_map(fn ($scheduler) => $scheduler->expect('starting'), $schedulers);
        array_map(fn ($scheduler) => $scheduler->proceed(), $schedulers);
        array_map(fn ($scheduler) => $scheduler->finish(), $schedulers);
        $this->awaitRun(1);
        self::assertSame('', $this->log());
    }

    public function testAnotherProcessCannotEndTheRun(): void
    {
        $this->schedule(self::BACKGROUND . ';');
        $this->artisan($this->one, 'schedule:run')->finish();
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $name = substr($key, strlen(self::PREFIX));
        $this->artisan($this->one, 'schedule:finish', $name)->finish();
        self::assertTrue($this->two->isTaken($key));
    }

    public function testATaskDoesNotEndItsRunByFinishingAnotherTask(): void
    {
        $finish = PHP_BINARY . ' artisan schedule:finish framework/schedule-' . sha1('work');
        $this->write('task', "$finish && echo $$ >>runs; read line <gate");
        $this->schedule(self::BACKGROUND . ';' . self::CLOSURE . '->skip(true);');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        self::assertTrue($this->two->isTaken($this->heldKey($this->one)));
    }

    /** @dataProvider tasks */
    public function testATaskDoesNotEndItsRunByClearingTheCache(string $task): void
    {
        $clear = PHP_BINARY . ' artisan schedule:clear-cache';
        $this->write('task', "$clear && echo $$ >>runs; read line <gate");
        $closure = 'fn () => Illuminate\Support\Facades\Artisan::call("schedule:clear-cache")
            || work()';
        $this->schedule(str_replace('work(...)', $closure, $task) . ';');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $this->assertSkipped($this->two);
        $this->endTask();
        $this->two->awaitRelease($key);
    }

    public function testAForkedChildDoesNotEndTheRun(): void
    {
        $this->schedule('$schedule->call(fn () => pcntl_fork() && pcntl_wait($status) && work())
            ->name("work")->withoutOverlapping();');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        self::assertTrue($this->two->isTaken($this->heldKey($this->one)));
    }

    public function testAChildOfTheLastHookDoesNotEndTheRun(): void
    {
        $this->schedule(self::BACKGROUND . '
            ->after(fn () => pcntl_fork() && pcntl_wait($status) && work());');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $this->endTask();
        $this->awaitRun(2);
        self::assertTrue($this->two->isTaken($key));
        $this->endTask();
        $this->two->awaitRelease($key);
    }

    public static function mutexes(): array
    {
        $own = '->preventOverlapsUsing(
            app(Illuminate\Console\Scheduling\CacheEventMutex::class)->useStore("redis"))';
        return ['rlockd' => [''], "Laravel's own" => [$own]];
    }

    /** @dataProvider mutexes */
    public function testATaskDoesNotOverlapAfterAnOutage(string $mutex): void
    {
        self::needRedisExtension();
        $this->schedule(self::BACKGROUND . "$mutex;");
        $this->holdThroughOutage(function (): void {
            $this->artisan($this->one, 'schedule:run')->finish();
            $this->awaitRun(1);
        });
        $this->assertSkipped($this->two);
        self::assertSame('', $this->log());
    }

    public static function ttls(): array
    {
        return ['a string from env()' => ['70.5', 70_500], "the daemon's" => [null, 3_600_000]];
    }

    /** @dataProvider ttls */
    public function testTheOptionTtl(?string $ttl, int $expectedMs): void
    {
        $this->configure('rlock', compact('ttl'));
        $this->schedule(self::FOREGROUND . ';');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $lease = $this->one->client->inspect($this->heldKey($this->one))['lease'];
        self::assertSame($expectedMs, $lease['ttl_ms']);
    }

    public function testAnInvalidTtlIsNamed(): void
    {
        $problem = 'the option rlock.ttl must be a number of seconds from 0.1 to 86400, not';
        foreach (["'15m'" => '15m', 'true' => true, '0' => 0, '86401' => 86_401] as $text => $ttl) {
            $this->configure('rlock', compact('ttl'));
            $this->artisan($this->one, 'schedule:run')->finish(1);
            self::assertStringContainsString("$problem $text", $this->log());
        }
    }

    public function testTheLockReturnsToARestartedDaemon(): void
    {
        $this->schedule(self::BACKGROUND . '->description("caf\xe9 " . str_repeat("é", 200));');
        $this->artisan($this->one, 'schedule:run')->finish();
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $holder = $this->one->client->inspect($key)['holder'];
        self::assertStringStartsWith('caf? é', $holder['note']);

        $server = $this->one->replaceDaemon();
        $connection = stream_socket_accept($server, self::LONG);
        self::assertTrue(json_decode(fgets($connection))->params->until_exit);
        $params = json_decode(fgets($connection))->params;
        self::assertSame([$key, true], [$params->key, $params->had]);
    }

    /** @dataProvider commands */
    public function testALossIsReported(string $task): void
    {
        $this->schedule("$task;");
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $this->one->rlock('force-unlock', $key);
        $this->endTask();
        self::await(fn () => str_contains($this->log(), 'LostException'));
        self::assertStringContainsString('sh task: ', $this->log());
        self::assertSame(1, substr_count(explode(' {', $this->log())[0], " [key \"$key\"]"));
    }

    public function testTheEndOfTheKeeperIsReported(): void
    {
        $this->schedule(self::FOREGROUND . ';');
        $scheduler = $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        posix_kill($this->one->client->inspect($key)['holder']['pid'], SIGKILL);
        $this->endTask();
        $scheduler->finish();
        self::assertStringContainsString("does not reply [key \"$key\"]", $this->log());
    }

    public function testATaskWithoutItsLockIsNotStartedButOthersAre(): void
    {
        $this->redis->kill();
        $this->schedule(self::FOREGROUND . ';' . self::BACKGROUND . '->user("nobody");
            $schedule->exec("touch other");');
        $this->artisan($this->one, 'schedule:run')->finish();
        self::assertSame([], $this->lines('runs'));
        self::assertFileExists("$this->directory/other");
        self::assertStringContainsString('UnavailableException', $this->log());
        self::assertStringContainsString('runInBackground() with user()', $this->log());
    }

    public function testABrokenHostLeavesATaskForOneServerToTheOthers(): void
    {
        self::needRedisExtension();
        $this->reconfigure('cache', 'default', 'redis');
        // Laravel's mark for the server is valid for the minute in which the scheduler has started.
        $this->classes .= 'Illuminate\Support\Carbon::setTestNow("2030-01-01 03:00");';
        $this->schedule('$schedule->exec("echo | tee -a runs")->onOneServer()
            ->withoutOverlapping();');
        $restricted = [PHP_BINARY, '-d', 'disable_functions=proc_open', 'artisan', 'schedule:run'];
        $this->one->start(...$restricted)->finish();
        self::assertStringContainsString('without the function proc_open', $this->log());
        $this->one->daemon->kill();
        $this->artisan($this->one, 'schedule:run')->finish();
        self::assertStringContainsString('cannot connect to rlockd', $this->log());

        $this->artisan($this->two, 'schedule:run')->finish();
        self::assertCount(1, $this->lines('runs'));
    }

    /** The test plays the daemon, because [acl] does not apply to the daemon's own user. */
    public function testAHostThatIsDeniedTheTtlLeavesATaskForOneServerToTheOthers(): void
    {
        self::needRedisExtension();
        $this->configure('rlock', ['ttl' => 900]);
        $this->reconfigure('cache', 'default', 'redis');
        $this->classes .= 'Illuminate\Support\Carbon::setTestNow("2030-01-01 03:00");';
        $this->schedule('$schedule->exec("echo | tee -a runs")->onOneServer()
            ->withoutOverlapping();');
        $server = $this->one->replaceDaemon();
        $scheduler = $this->artisan($this->one, 'schedule:run');
        $connection = stream_socket_accept($server, self::LONG);
        fgets($connection); // hello
        $probe = json_decode(fgets($connection));
        self::assertSame(900_000, $probe->params->ttl_ms ?? null);
        $error = ['message' => 'too long', 'data' => ['reason' => 'denied', 'why' => 'max_ttl']];
        fwrite($connection, json_encode(['id' => $probe->id, 'error' => $error]) . "\n");
        $scheduler->finish();
        self::assertStringContainsString('too long', $this->log());

        $this->artisan($this->two, 'schedule:run')->finish();
        self::assertCount(1, $this->lines('runs'));
    }

    public function testATaskRunsIfOnlyTheKeyOfTheProbeIsRefused(): void
    {
        self::needRedisExtension();
        $this->reconfigure('cache', 'default', 'redis');
        $room = 512 - strlen('framework/schedule-' . sha1(''));
        $this->configure('rlock', ['prefix' => str_repeat('x', $room)]);
        $this->schedule('$schedule->exec("echo | tee -a runs")->onOneServer()
            ->withoutOverlapping();');
        $this->artisan($this->one, 'schedule:run')->finish();
        self::assertCount(1, $this->lines('runs'));
    }

    public function testTheJobOfTheManualRunsOnOneHost(): void
    {
        $this->classes .= 'Illuminate\Support\Carbon::setTestNow("2030-01-01 03:00");
            function backUp() { echo "ran"; }';
        $this->schedule(self::example('php-job')
            . '$schedule->events()[0]->onFailure(fn () => print("failed"));');
        $run = fn (Host $host) => $this->artisan($host, 'schedule:run', '-q')->finish();
        self::assertSame(['ran', ''], array_map($run, [$this->one, $this->two]));
        $this->two->awaitJob('backup', 'ok');
        self::assertSame('', $this->log());
    }

    /** On host one, a slow task delays the example's task into the next minute. */
    public function testTheFrequentTaskOfTheManualRunsOnceInEachMinute(): void
    {
        self::needRedisExtension();
        $this->reconfigure('cache', 'default', 'redis');
        $this->classes .= 'function poll() { echo "ran"; }
            function setMinute($minute) {
                Illuminate\Support\Carbon::setTestNow("2030-01-01 03:0$minute");
            }
            setMinute(getenv("START"));';
        $this->schedule('$schedule->call(fn () => setMinute(getenv("END")))->everyMinute();'
            . self::example('php-one-server'));
        $command = [PHP_BINARY, 'artisan', 'schedule:run', '-q'];
        $run = fn (Host $host, int $start, int $end)
            => $host->start('env', "START=$start", "END=$end", ...$command)->finish();
        self::assertSame('ran', $run($this->two, 0, 0));
        self::assertSame('', $run($this->one, 0, 1));
        self::assertSame('ran', $run($this->two, 1, 1));
        self::assertSame('', $this->log());
    }

    public function testTheOptionsAndAMutexOfAnUnchangedHost(): void
    {
        self::needRedisExtension();
        $this->configure('rlock', ['socket' => $this->two->socket, 'prefix' => 'db_shop:']);
        $this->schedule(self::FOREGROUND . '->preventOverlapsUsing(
            app(Illuminate\Console\Scheduling\CacheEventMutex::class)->useStore("redis"));');
        $old = $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $key = rtrim($this->findRealKey('*framework/schedule-*'));
        self::assertStringContainsString('held', $this->two->rlock('show', $key));
        $this->schedule(self::FOREGROUND . ';');
        $this->assertSkipped($this->one);
        $this->endTask();
        $old->finish();
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(2);
        self::assertStringStartsWith('db_shop:framework/', $this->heldKey($this->two));
        self::assertSame($key, $this->heldKey($this->two));
    }

    /** The keeper inherits only the real environment, which a loader without putenv() omits. */
    public function testTheKeeperGetsTheSocketOfTheScheduler(): void
    {
        $this->schedule('putenv("RLOCK_SOCKET"); $_ENV["RLOCK_SOCKET"] = "two.sock";
            str_contains(print_r(new Rlock\Client(), true), "two.sock") || exit(1);'
            . self::FOREGROUND . ';');
        // This PHP only notes the keeper's arguments, so that no other socket can be tried.
        $this->write('php', "#!/bin/sh\necho \"\$3\" >>sockets");
        chmod("$this->directory/php", 0700);
        $keeper = "PHP_BINARY=$this->directory/php";
        $this->one->start('env', $keeper, PHP_BINARY, 'artisan', 'schedule:run')->finish();
        self::assertSame(['two.sock'], $this->lines('sockets'));
    }

    /** @dataProvider neighbours */
    public function testANeighbourDoesNotSuppressTheTask(string ...$difference): void
    {
        $this->schedule(self::FOREGROUND . ';');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        $this->reconfigure(...$difference);
        $neighbour = $this->artisan($this->one, 'schedule:run');
        $firstLine = $neighbour->line() ?: $neighbour->line(); // Laravel 10 prints an empty one
        self::assertStringContainsString('Running', $firstLine);
        $this->awaitRun(2);
    }

    public function testTheDefaultPrefixIsThatOfTheCache(): void
    {
        $this->replaceStatement("config(['rlock.prefix'", '');
        $this->schedule(self::FOREGROUND . ';');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        self::assertStringStartsWith('shop:framework/schedule-', $this->heldKey($this->one));
    }

    public function testTheMutexIsBoundOnlyWhereADaemonRuns(): void
    {
        $this->replaceStatement('$this->app->singleton', self::example('php-laravel-test-mutex'));
        $this->schedule(self::FOREGROUND . ';');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(1);
        self::assertStringStartsWith(self::PREFIX, $this->heldKey($this->one));

        $this->one->daemon->kill();
        $this->reconfigure('app', 'env', 'testing');
        $this->artisan($this->one, 'schedule:run');
        $this->awaitRun(2);
    }

    /** @dataProvider restrictions */
    public function testARestrictedPhpFailsOnlyTheTask(string $option, string $advice): void
    {
        // Only a filter can run in each case: commands need proc_open(), and closures getmypid().
        $this->schedule(self::FOREGROUND . '; $schedule->exec("")->skip(fn () => touch("other"));');
        $this->one->start(PHP_BINARY, '-d', $option, 'artisan', 'schedule:run')->finish();
        self::assertSame([], $this->lines('runs'));
        self::assertFileExists("$this->directory/other");
        self::assertMatchesRegularExpression("/UnavailableException.*$advice/", $this->log());
        self::assertStringContainsString(' [key "' . self::PREFIX, $this->log());
    }

    public function testATaskInTheBackgroundEndsWithoutPutenv(): void
    {
        $this->write('ini/restricted.ini', 'disable_functions = putenv');
        $this->write('task', 'sleep 600 & echo $$ >>runs; read line <gate');
        $this->schedule(self::BACKGROUND . ';');
        $settings = "PHP_INI_SCAN_DIR=:$this->directory/ini";
        $this->one->start('env', $settings, PHP_BINARY, 'artisan', 'schedule:run');
        $this->awaitRun(1);
        $key = $this->heldKey($this->one);
        $this->endTask();
        $this->two->awaitRelease($key);
    }

    private function assertSkipped(Host $host): void
    {
        $output = $this->artisan($host, 'schedule:run')->finish();
        self::assertStringNotContainsString('Running', $output);
    }
}
