<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use PHPUnit\Framework\TestCase;

/** Gives each test a private Redis and two hosts. tests/libraries/test_php.c runs the tests. */
abstract class Stage extends TestCase
{
    /** Seconds, which a good run never needs. */
    public const LONG = 60;
    private const TOP = __DIR__ . '/../../../..';

    public string $directory;

    /** The daemons' time zone. It is noon there, so no day ends during a test. */
    public string $zone;
    protected Process $redis;
    protected Host $one;
    protected Host $two;
    private array $processes = [];

    public static function await(callable $isTrue): void
    {
        $end = hrtime(true) + self::LONG * 1e9;
        while (!$isTrue()) {
            hrtime(true) < $end || self::fail('the condition never became true');
            usleep(2000);
        }
    }

    /** tests/lib/real/phpunit.c reads the name of the Debian package from the message. */
    public static function needPackage(string $package, bool $isInstalled): void
    {
        if (!$isInstalled) {
            self::markTestSkipped("needs the package $package");
        }
    }

    public function start(array $command, array $variables = []): Process
    {
        $variables['PATH'] = realpath(getenv('RLOCK_BUILD') ?: 'build') . ':' . getenv('PATH');
        return $this->processes[] = new Process($command, $this->directory, $variables);
    }

    public function write(string $name, string $text): void
    {
        $path = "$this->directory/$name";
        is_dir(dirname($path)) || mkdir(dirname($path), recursive: true);
        file_put_contents($path, $text);
    }

    protected function setUp(): void
    {
        $this->directory = sys_get_temp_dir() . '/rlockd-php.' . bin2hex(random_bytes(6));
        mkdir($this->directory);
        // A copy, because other users might not be allowed to read the checkout.
        $this->start(['cp', '-R', self::TOP . '/proto/php/src', 'Rlock'])->finish();
        $server = getenv('RLOCK_TEST_SERVER') ?: 'redis-server';
        $options = ['--port', '0', '--unixsocket', 'redis.sock', '--unixsocketperm', '777'];
        $this->redis = $this->start([$server, ...$options, '--save', '', '--logfile', 'redis.log']);
        self::await(fn () => file_exists("$this->directory/redis.sock"));
        $this->zone = sprintf('NOON%+d', (int) gmdate('G') - 12);
        $this->one = new Host($this, 'one');
        $this->two = new Host($this, 'two');
    }

    protected function assertPostConditions(): void
    {
        foreach (['one' => $this->one, 'two' => $this->two] as $name => $host) {
            if ($host->daemon->hasEndedByItself()) {
                self::fail("daemon $name has ended:\n" . implode("\n", $this->lines("$name.log")));
            }
        }
    }

    protected function tearDown(): void
    {
        foreach (array_reverse($this->processes) as $process) {
            $process->killGroup();
        }
        if (isset($this->directory)) { // a skip can come before setUp()
            exec('rm -rf ' . escapeshellarg($this->directory));
        }
    }

    /**
     * Calls $acquire, which locks on host one, and stops Redis briefly. The locks must have the
     * shipped default ttl, with which test_c_and_php_outages.c stops Redis for a minute.
     */
    protected function holdThroughOutage(callable $acquire): void
    {
        $this->one->reload('', ttl: null);
        $acquire();
        foreach (json_decode($this->one->rlock('list', '--json'), true)['locks'] as $lock) {
            if ($lock['state'] === 'held') {
                self::assertSame(120_000, $lock['lease']['ttl_ms'], $lock['key']);
            }
        }
        $witness = $this->one->client->lock('witness', wait: self::LONG, ttl: 0.6);
        $this->redis->signal(SIGSTOP);
        self::await(fn () => !$witness->isValid());
        $this->redis->signal(SIGCONT);
        $this->two->awaitRelease('witness');
    }

    /** Returns the complete lines of a file that another process appends to. */
    protected function lines(string $name): array
    {
        $path = "$this->directory/$name";
        return is_file($path) ? explode("\n", file_get_contents($path), -1) : [];
    }

    /** Returns a code block of the manual, which has its name in the line before it. */
    protected static function example(string $name): string
    {
        $manual = file_get_contents(self::TOP . '/proto/php/README.md');
        $count = preg_match("/^<!-- example: $name -->\n```\w+\n(.*?)^```$/ms", $manual, $found);
        self::assertSame(1, $count, "the manual has no example $name");
        return $found[1];
    }

    /** Runs the manual's search for the real key in the private Redis, and returns its output. */
    protected function findRealKey(string $pattern): string
    {
        $parts = ['-u "$REDIS_URL"', '*invoice-7'];
        $line = str_replace($parts, ['-s redis.sock', $pattern], self::example('php-real-key'), $n);
        self::assertSame(count($parts), $n);
        return $this->start(['sh', '-c', $line])->finish();
    }

    /** Skips the test unless a file is in the include path, where Debian's packages put theirs. */
    protected static function needLibrary(string $package, string $file): void
    {
        self::needPackage($package, stream_resolve_include_path($file) !== false);
    }

    protected static function needRedisExtension(): void
    {
        self::needPackage('php-redis', extension_loaded('redis'));
    }

    /** Returns the exception of the call, which must be of exactly this class. */
    protected static function failure(string $class, callable $call): \Throwable
    {
        try {
            $call();
        } catch (\Throwable $failure) {
            self::assertSame($class, $failure::class, (string) $failure);
            return $failure;
        }
        self::fail("there was no $class");
    }
}
