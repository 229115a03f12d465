<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** A real Laravel application with the classes of the manual. Both hosts share its directory. */
abstract class LaravelStage extends Stage
{
    /** What the provider of the manual makes of this application's configuration. */
    protected const PREFIX = 'Shop:production:shop:';

    /** The classes of the application. A test can change them before it calls schedule(). */
    protected string $classes;

    /** The script `task` and the function work() note their pid in "runs", and wait for this. */
    private $gate;

    protected function setUp(): void
    {
        self::needLibrary('php-laravel-framework', 'Illuminate/autoload.php');
        parent::setUp();
        posix_mkfifo("$this->directory/gate", 0600);
        $this->gate = fopen("$this->directory/gate", 'r+e');
        $this->write('task', 'echo $$ >>runs; read line <gate');
        $this->write('artisan', file_get_contents(__DIR__ . '/../programs/artisan.php'));
        $this->write('bootstrap/cache/empty', '');
        $this->classes = self::example('php-laravel-provider') . self::example('php-laravel-job');
        $this->schedule('');

        $parts = ['Bus', 'Cache', 'Database', 'Filesystem', 'Queue', 'Redis', 'View'];
        $providers = array_map(fn ($part) => "Illuminate\\$part\\{$part}ServiceProvider", $parts);
        $providers[] = 'Illuminate\Foundation\Providers\ConsoleSupportServiceProvider';
        $providers[] = 'Illuminate\Foundation\Providers\FoundationServiceProvider';
        $providers[] = 'AppServiceProvider';
        $this->configure('app', ['name' => 'Shop', 'env' => 'production'] + compact('providers'));
        $log = ['driver' => 'single', 'path' => "$this->directory/log"];
        $this->configure('logging', ['default' => 'file', 'channels' => ['file' => $log]]);
        $stores = ['array' => ['driver' => 'array'], 'redis' => ['driver' => 'redis']];
        $this->configure('cache', ['default' => 'array', 'prefix' => 'shop', 'stores' => $stores]);
        $redis = ['client' => 'phpredis', 'options' => ['prefix' => 'db_']];
        $redis['default'] = ['host' => "$this->directory/redis.sock", 'port' => 0];
        $this->configure('database', ['redis' => $redis]);
        $queues = ['redis' => ['driver' => 'redis', 'queue' => 'default']];
        $failed = ['driver' => 'null'];
        $queue = ['default' => 'redis', 'connections' => $queues, 'failed' => $failed];
        $this->configure('queue', $queue);
    }

    protected function configure(string $name, array $options): void
    {
        $this->write("config/$name.php", '<?php return ' . var_export($options, true) . ';');
    }

    /** Changes one option for the processes that start later. */
    protected function reconfigure(string $name, string $option, string $value): void
    {
        $options = require "$this->directory/config/$name.php";
        $this->configure($name, [$option => $value] + $options);
    }

    /** Replaces the statement of the classes that begins with this text. */
    protected function replaceStatement(string $start, string $code): void
    {
        $pattern = '/' . preg_quote($start, '/') . '[^;]*;/';
        $this->classes = preg_replace_callback($pattern, fn () => $code, $this->classes, 1, $count);
        self::assertSame(1, $count);
    }

    /** Sets the code that defines the tasks of `$schedule`. */
    protected function schedule(string $code): void
    {
        $this->write('app.php', '<?php ' . $this->classes . '
            function work() { file_put_contents("runs", getmypid() . "\n", FILE_APPEND);
                fread(fopen("gate", "r"), 1); }
            function ship() { work(); }
            function schedule($schedule) { ' . $code . ' }');
    }

    protected function artisan(Host $host, string ...$arguments): Process
    {
        return $host->start(PHP_BINARY, 'artisan', ...$arguments);
    }

    /** Waits until the task has begun its run with this number, and returns its pid. */
    protected function awaitRun(int $number): int
    {
        self::await(fn () => count($this->lines('runs')) >= $number);
        self::assertCount($number, $this->lines('runs'));
        return (int) $this->lines('runs')[$number - 1];
    }

    protected function endTask(): void
    {
        fwrite($this->gate, "\n");
    }

    /** Returns the only key that is locked on the host. */
    protected function heldKey(Host $host): string
    {
        $keys = json_decode($host->rlock('list', '--json'), true);
        $held = array_filter($keys['locks'], fn ($key) => $key['state'] === 'held');
        self::assertCount(1, $held);
        return reset($held)['key'];
    }

    protected function log(): string
    {
        return implode("\n", $this->lines('log'));
    }
}
