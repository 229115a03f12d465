<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

/** Runs the package in a PHP without extensions that lacks a daemon, a function or Linux. */
final class PlatformTest extends Stage
{
    /** Functions that only compute, which nobody has a reason to disable. */
    private const HARMLESS = '/^(array_|in_array|is_|json_|preg_|str(?!eam)|substr|explode|implode'
        . '|bin2hex|ceil|round|min|max|compact|spl_autoload_register|\w+_exists)/';

    private const LOCK = 'try { $client->lock("a")->run(fn ($lock) => $lock->check());
        echo "works"; } catch (Rlock\UnavailableException $e) { echo $e->getMessage(); }';

    private const IMPATIENT = '$client = new Rlock\Client("none.sock", 0.01);';

    public function testAMissingDaemonComesWithAdvice(): void
    {
        self::assertSame(
            'cannot connect to rlockd at none.sock: No such file or directory (start rlockd, or set'
            . ' RLOCK_SOCKET to its socket; for tests, use `rlock sandbox`) [key "a"]',
            $this->one->php(self::IMPATIENT . self::LOCK)->finish(),
        );
    }

    public function testOnMacOS(): void
    {
        $code = 'define("Rlock\Internal\PHP_OS_FAMILY", "Darwin");' . self::IMPATIENT . self::LOCK;
        $output = $this->one->php($code)->finish();
        self::assertMatchesRegularExpression('/\Acannot connect .* only on Linux.*\z/', $output);
    }

    public function testAJobDoesNotWaitLongOnMacOS(): void
    {
        $code = 'define("Rlock\Internal\PHP_OS_FAMILY", "Darwin");' . self::IMPATIENT . '
            try { $client->runJob("a", fn () => null, 86400); }
            catch (Rlock\UnavailableException $e) { echo $e->getMessage(); }';
        self::assertStringContainsString('only on Linux', $this->one->php($code)->finish());
    }

    /** No daemon can help, so the call does not wait for one. */
    public function testOnWindows(): void
    {
        $code = 'define("Rlock\Internal\PHP_OS_FAMILY", "Windows");
            function stream_get_transports() { return ["tcp", "udp"]; }
            $client = new Rlock\Client("none.sock", INF);' . self::LOCK;
        $output = $this->one->php($code, '-d', 'disable_functions=stream_get_transports')->finish();
        self::assertMatchesRegularExpression('/\A.*no Unix sockets.* only on Linux.*\z/', $output);
    }

    public function testALockNeedsNeitherProcNorAnExtension(): void
    {
        $functions = get_defined_functions()['internal'];
        $names = implode(',', preg_grep('/^(pcntl|posix|socket|proc|mb)_/', $functions));
        $options = ['-d', "disable_functions=$names", '-d', "open_basedir=$this->directory"];
        self::assertSame('works', $this->one->php(self::LOCK, ...$options)->finish());
    }

    public function testEachDisabledFunctionIsNamedOrNotNeeded(): void
    {
        $functions = $this->calledFunctions();
        self::assertContains('stream_socket_client', $functions);
        $code = 'function_exists("pcntl_async_signals") && pcntl_async_signals(true);'
            . self::LOCK . 'echo "\n";' . self::IMPATIENT . self::LOCK;
        foreach ($functions as $name) {
            $output = $this->one->php($code, '-d', "disable_functions=$name")->finish();
            $named = ".* $name\(\).* disable_functions.*";
            $pattern = "/\A(works|$named)\n(cannot connect .*|$named)\z/";
            self::assertMatchesRegularExpression($pattern, $output);
        }
    }

    public function testAReleaseWithoutTheDaemonNeedsNoLog(): void
    {
        $code = '$lock = (new Rlock\Client(timeout: 0.1))->lock("a", wait: 60); echo "locked\n";
            fgets(STDIN); $lock->release(); echo "released";';
        $script = $this->one->php($code, '-d', 'disable_functions=error_log');
        $script->expect('locked');
        $this->one->daemon->kill();
        self::assertSame('released', $script->finish());
    }

    public function testTheSandboxOfTheManual(): void
    {
        $this->write('vendor/bin/phpunit', '#!' . PHP_BINARY . "\n<?php
            require 'Rlock/autoload.php'; \$client = new Rlock\\Client();" . self::LOCK);
        chmod("$this->directory/vendor/bin/phpunit", 0700);
        $this->one->daemon->kill();
        $tests = $this->one->start('sh', '-c', self::example('php-sandbox'));
        self::assertSame('works', $tests->finish());
    }

    public static function sources(): array
    {
        $load = 'require "Symfony/Component/Dotenv/autoload.php";
            (new Symfony\Component\Dotenv\Dotenv())->load(".env");';
        return [
            'a .env file' => [$load],
            '$_ENV before $_SERVER' => ['$_ENV[$name] = "two.sock"; $_SERVER[$name] = "one.sock";'],
            '$_SERVER, if $_ENV has no text' => ['$_ENV[$name] = 1; $_SERVER[$name] = "two.sock";'],
            'getenv() first' => ['putenv("$name=two.sock"); $_ENV[$name] = "one.sock";'],
        ];
    }

    /**
     * The script does not connect before it has shown that it has chosen the test's socket.
     *
     * @dataProvider sources
     */
    public function testTheSourcesOfTheSocket(string $code): void
    {
        if (str_contains($code, 'Dotenv')) {
            self::needLibrary('php-symfony-dotenv', 'Symfony/Component/Dotenv/autoload.php');
        }
        $this->write('.env', "RLOCK_SOCKET=two.sock\n");
        $code = 'require "Rlock/autoload.php"; $name = "RLOCK_SOCKET";' . $code . '
            $client = new Rlock\Client();
            str_contains(print_r($client, true), "two.sock") || exit("another socket\n");
            $client->lock("a"); echo "locked\n"; fgets(STDIN);';
        $this->one->start('env', '-u', 'RLOCK_SOCKET', PHP_BINARY, '-r', $code)->expect('locked');
        self::assertSame('held', $this->two->client->inspect('a')['state']);
    }

    /** The page only prints its client, which would connect to the service's socket. */
    public function testAWebClientCannotChooseTheSocket(): void
    {
        $this->write('page.php', '<?php require "Rlock/autoload.php";
            echo $_SERVER["HTTP_RLOCK_SOCKET"], "\n"; print_r(new Rlock\Client());');
        $command = [PHP_BINARY, '-n', '-S', '127.0.0.1:0', 'page.php'];
        $server = $this->one->start('env', '-u', 'RLOCK_SOCKET', ...$command);
        self::assertSame(1, preg_match('{http://[\d.:]+}', $server->line(), $url));
        $header = ['Rlock-Socket: chosen', 'RLOCK_SOCKET: chosen', 'Cookie: RLOCK_SOCKET=chosen'];
        $context = stream_context_create(['http' => compact('header')]);
        $body = file_get_contents("$url[0]/?RLOCK_SOCKET=chosen", context: $context);
        self::assertMatchesRegularExpression('{\Achosen.*=> /run/rlockd/rlockd.sock\n}s', $body);
    }

    public function testComposerRequiresOnlyPhp(): void
    {
        $path = __DIR__ . '/../../../proto/php/composer.json';
        $package = json_decode(file_get_contents($path), true);
        self::assertSame(['php', 'php-64bit'], array_keys($package['require']));
    }

    /** Returns the functions of PHP that the client calls, except the harmless ones. */
    private function calledFunctions(): array
    {
        $files = glob("$this->directory/Rlock/{.,Internal}/*.php", GLOB_BRACE);
        $source = implode(array_map(php_strip_whitespace(...), $files));
        preg_match_all('/(?<![\w>:$])(?<!function )(\w+)\(/', $source, $calls);
        $functions = array_filter(array_unique($calls[1]), function_exists(...));
        return preg_grep(self::HARMLESS, $functions, PREG_GREP_INVERT);
    }
}
