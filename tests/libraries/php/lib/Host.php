<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use Rlock\Client;

/** A daemon of its own, and the programs that use it. */
final class Host
{
    public readonly string $socket;
    public readonly Client $client;
    public Process $daemon;

    public function __construct(private readonly Stage $stage, private readonly string $name)
    {
        $this->socket = "$stage->directory/$name.sock";
        $this->client = new Client($this->socket, Stage::LONG);
        $this->configure('');
        $this->startDaemon();
    }

    /** A $ttl of null stands for the shipped default. */
    public function configure(string $options, string $graceMax = '1h', ?string $ttl = '1h'): void
    {
        $redis = "[redis]\nurl = unix://{$this->stage->directory}/redis.sock\n";
        $listen = "[listen]\nsocket = $this->socket\nmode = 0666\n";
        // Neither a lease nor a session expires while a test waits for a release.
        $times = "[session]\ngrace_max = $graceMax\n";
        $times .= $ttl === null ? '' : "[lease]\nttl = $ttl\n";
        $this->stage->write("$this->name.conf", $redis . $listen . $times . $options);
    }

    /** Changes options of the running daemon. */
    public function reload(string $options, ?string $ttl = '1h'): void
    {
        $log = fn () => file_get_contents("{$this->stage->directory}/$this->name.log");
        $before = substr_count($log(), 'reloaded');
        $this->configure($options, ttl: $ttl);
        $this->daemon->signal(SIGHUP);
        Stage::await(fn () => substr_count($log(), 'reloaded') > $before);
    }

    public function startDaemon(): void
    {
        if (isset($this->daemon) && $this->daemon->hasEndedByItself()) {
            Stage::fail("daemon $this->name has ended before it was killed");
        }
        $script = "exec rlockd -c $this->name.conf 2>>$this->name.log";
        $this->daemon = $this->stage->start(['sh', '-c', $script], ['TZ' => $this->stage->zone]);
        $this->rlock('run', '-q', '-w', '60', '--connect-wait', '60', 'ready', 'true');
    }

    public function restartDaemon(): void
    {
        $this->daemon->kill();
        $this->startDaemon();
    }

    /** Kills the daemon, and listens on its socket instead. Returns the listening socket. */
    public function replaceDaemon()
    {
        $this->daemon->kill();
        unlink($this->socket);
        $server = stream_socket_server("unix://$this->socket");
        chmod($this->socket, 0666);
        return $server;
    }

    /** Kills the daemon, and returns when a client has tried to reconnect. No daemon runs then. */
    public function killDaemonDuring(callable $action): void
    {
        $server = $this->replaceDaemon();
        $action();
        $connection = stream_socket_accept($server, Stage::LONG);
        fclose($server);
        fclose($connection);
    }

    /** Waits until a lock has been held for this much longer. It must not end before. */
    public function awaitHolding(string $key, int $ms): void
    {
        $heldMs = fn () => $this->client->inspect($key)['held_ms'] ?? Stage::fail("$key is free");
        $end = $heldMs() + $ms;
        Stage::await(fn () => $heldMs() > $end);
    }

    public function start(string ...$command): Process
    {
        return $this->stage->start($command, ['RLOCK_SOCKET' => $this->socket]);
    }

    public function rlock(string ...$arguments): string
    {
        return $this->start('rlock', ...$arguments)->finish();
    }

    /** Runs code with `$client`, in a PHP that has no extensions and prints all warnings. */
    public function php(string $code, string ...$options): Process
    {
        $start = 'require "Rlock/autoload.php"; $client = new Rlock\Client();';
        $options = ['-n', '-d', 'error_reporting=-1', ...$options];
        return $this->start(PHP_BINARY, ...$options, ...['-r', "$start $code"]);
    }

    public function isTaken(string $key): bool
    {
        $lock = $this->client->tryLock($key);
        $lock?->release();
        return $lock === null;
    }

    /** Waits until this host can acquire the key, and leaves the key free for all hosts. */
    public function awaitRelease(string $key): void
    {
        $this->client->lock($key, wait: Stage::LONG)->release();
        // The daemon can reply before Redis has executed the release, or let the lease linger.
        $redis = stream_socket_client("unix://{$this->stage->directory}/redis.sock");
        Stage::await(fn () => fwrite($redis, "EXISTS $key\r\n") && fgets($redis) === ":0\r\n");
    }

    /** Waits until `rlock jobs` reports this state, and returns the job's record. */
    public function awaitJob(string $key, string $state): array
    {
        $params = json_encode(compact('key'));
        $read = fn () => json_decode($this->rlock('call', 'jobs', $params), true)['jobs'][0] ?? [];
        Stage::await(fn () => ($read()['state'] ?? null) === $state);
        return $read();
    }

    public function awaitWaiters(string $key, int $count): void
    {
        Stage::await(fn () => ($this->client->inspect($key)['waiting_count'] ?? 0) === $count);
    }
}
