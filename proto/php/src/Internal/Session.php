<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Internal;

use Rlock\Lock;
use Rlock\LostException;
use Rlock\RlockException;
use Rlock\UnavailableException;

/**
 * @internal A named session: the table of open requests, and the connection that carries them.
 *
 * The session reads only while the program waits for a reply, so what it finds in the socket can be
 * of any age. It therefore never concludes from the clock that a lock is lost. It asks the daemon.
 * A signal handler can call a method while another one waits; see Signals.
 *
 * @phpstan-import-type Message from Request
 */
final class Session
{
    private const HELLO_ID = 0;
    private const RECONNECT_MICROSECONDS = 50_000;
    private const MAX_RESTART_SECONDS = 60.0;
    private const MAX_GRACE_MS = 315_360_000_000;

    /** @var array<string, self> Sessions last as long as the PHP request. */
    private static array $all = [];

    private readonly string $name;
    private readonly int|false $pid;
    private ?Connection $connection = null;

    /** @var list<resource> These call end() when the PHP request ends. */
    private array $requestEnd = [];

    /** @var array<int, Request> Locks until their release, and other requests until their reply. */
    private array $table = [];
    private int $lastId = self::HELLO_ID;

    /** The lock that was unlocked last. A reply or its loss can still be in the socket. */
    private ?Request $unlocked = null;

    /** The daemon's lock.wait in seconds; null until a daemon has replied. */
    private ?float $defaultWait = null;

    private function __construct(private readonly string $socket)
    {
        $this->name = bin2hex(random_bytes(16));
        $this->pid = getmypid();
        // Later, the request might be ending, or a deployment might have removed the files.
        class_exists(UnavailableException::class);
        class_exists(LostException::class);
    }

    /** Returns the session of this process. A forked child gets a session of its own. */
    public static function of(string $socket): self
    {
        return self::$all[getmypid() . " $socket"] ??= new self($socket);
    }

    /** Returns whether this process has acquired the lock and has not released it. */
    public function has(Request $lock): bool
    {
        return $this->pid === getmypid() && isset($this->table[$lock->id]);
    }

    /** @param array<string, mixed> $params */
    public function acquire(array $params, float $timeout): Lock
    {
        $lock = new Request(++$this->lastId, 'lock', $params, $timeout);
        try {
            $this->post($lock);
            $this->await($lock, $lock->createdAt);
            if ($lock->isGranted()) {
                return new Lock($this, $lock);
            }
        } catch (\Throwable $failure) {
            // The grant might be on its way. A signal handler can have thrown, too.
            $this->unlock($lock);
            throw $failure;
        }
        unset($this->table[$lock->id]);
        throw $lock->error();
    }

    /** Returns for how many seconds the lock is certain. */
    public function check(Request $lock): float
    {
        $start = Seconds::now();
        // A pending reply describes an earlier time, and the daemon would ignore a repetition.
        $this->await($lock, $start);
        Signals::deferDuring(function () use ($lock): void {
            if ($lock->loss === null && $this->has($lock)) {
                $this->send($lock);
            }
        });
        $this->await($lock, $start);
        if ($lock->loss !== null) {
            throw $lock->loss;
        }
        $lock->result();
        return max(0.0, $lock->validUntil - Seconds::now());
    }

    /**
     * @param array<string, mixed> $params
     * @return array<string, mixed>
     */
    public function call(string $method, array $params, float $timeout): array
    {
        $request = new Request(++$this->lastId, $method, $params, $timeout);
        try {
            $this->post($request);
            $this->await($request, $request->createdAt);
        } finally {
            unset($this->table[$request->id]);
        }
        return $request->result();
    }

    public function release(Request $lock): void
    {
        try {
            // After a restart, the reply to `unlock` alone does not reveal an earlier loss.
            if ($lock->validUntil <= Seconds::now()) {
                $this->check($lock);
            }
        } catch (LostException) {
            // The loss is reported below, once the daemon has passed the lock on.
        } finally {
            $unlock = $this->unlock($lock);
        }
        try {
            $this->await($unlock, $unlock->createdAt);
            $unlock->result();
        } catch (LostException $loss) {
            // A restarted daemon does not know the unlocks that its predecessor has carried out.
            if (($loss->data['why'] ?? null) !== 'unknown') {
                $lock->loss ??= $loss;
            }
        } catch (UnavailableException) {
            // The work was protected. The daemon releases the lock later, or its lease expires.
        }
        if ($lock->loss !== null) {
            throw $lock->loss;
        }
    }

    /** Ends a lock in any state, without waiting for the reply. */
    private function unlock(Request $lock): Request
    {
        return Signals::deferDuring(function () use ($lock): Request {
            unset($this->table[$lock->id]);
            $this->unlocked = $lock;
            $unlock = new Request(++$this->lastId, 'unlock', ['lock' => $lock->id], $lock->timeout);
            $this->post($unlock);
            return $unlock;
        });
    }

    private function post(Request $request): void
    {
        Signals::deferDuring(function () use ($request): void {
            $this->table[$request->id] = $request;
            $this->send($request);
        });
    }

    /** Without a connection, the request is left to connect(). */
    private function send(Request $request): void
    {
        $request->reply = null;
        $request->sentAt = Seconds::now();
        $this->connection?->send($request->toLine($this->defaultWait));
    }

    /** Reads until the request has its reply. The time limit counts from $start. */
    private function await(Request $request, float $start): void
    {
        while ($request->reply === null) {
            $deadline = $start + ($request->wait($this->defaultWait) ?? 0.0) + $request->timeout;
            // The clock is read first, so that a process that was paused still reads its reply.
            $isLate = Seconds::now() >= $deadline;
            if (!$this->isConnected()) {
                $this->awaitDaemon($deadline, $request->timeout);
            }
            // A signal handler can have read the reply in the meantime.
            $receive = fn (): bool => $request->reply !== null || $this->receive();
            if (!Signals::deferDuring($receive) && $isLate) {
                $message = "rlockd at $this->socket does not reply";
                throw new UnavailableException('unavailable', $message);
            }
        }
    }

    private function isConnected(): bool
    {
        return $this->connection !== null && !$this->connection->hasEnded();
    }

    /** Tries to connect until the deadline, but not for long if no daemon has ever replied. */
    private function awaitDaemon(float $deadline, float $timeout): void
    {
        $patience = $this->defaultWait === null ? $timeout : self::MAX_RESTART_SECONDS;
        $deadline = min($deadline, Seconds::now() + max($patience, $timeout));
        if ($this->connection !== null) {
            usleep(self::RECONNECT_MICROSECONDS);
        }
        while (!$this->isConnected()) {
            try {
                Signals::deferDuring($this->connect(...));
            } catch (UnavailableException $failure) {
                if (Seconds::now() >= $deadline) {
                    throw $failure;
                }
                usleep(self::RECONNECT_MICROSECONDS);
            }
        }
    }

    /** Begins the session or returns to it, and sends all open requests. */
    private function connect(): void
    {
        $connection = $this->connection = $this->greet();
        $this->requestEnd = RequestEnd::watch(function () use ($connection): void {
            if ($this->connection === $connection && $this->pid === getmypid()) {
                $this->end($connection);
            }
        });
        foreach ($this->table as $request) {
            $this->send($request);
        }
    }

    private function greet(): Connection
    {
        $params = ['name' => $this->name];
        // A script can work for long without a call, and the daemon notices when its process ends.
        // The worker of a web server outlives the request, so it keeps the default.
        if (PHP_SAPI === 'cli') {
            $params['grace_ms'] = self::MAX_GRACE_MS;
        }
        $connection = new Connection($this->socket);
        $connection->send((new Request(self::HELLO_ID, 'hello', $params))->toLine());
        return $connection;
    }

    /** Releases all locks. PHP cannot open a socket with close-on-exec, so fclose() would not. */
    private function end(Connection $connection): void
    {
        $isAlive = $connection->send("\n");
        $connection->shutDown();
        if ($isAlive || $this->table === []) {
            return;
        }
        // The daemon was restarted, and keeps the locks until the session returns.
        try {
            $this->greet()->shutDown();
        } catch (\Throwable) {
            // No daemon runs. The next one releases the locks after the grace time.
        }
    }

    /** Handles the next message. Returns false if none has arrived for a moment. */
    private function receive(): bool
    {
        $line = $this->connection?->receive();
        if ($line === null) {
            return false;
        }
        /** @var Message $message */
        $message = json_decode($line, true);
        $id = $message['id'] ?? $message['params']['lock'] ?? self::HELLO_ID;
        $request = $id === $this->unlocked?->id ? $this->unlocked : $this->table[$id] ?? null;
        if (isset($message['method'])) {
            $request?->notify($message);
        } elseif ($id === self::HELLO_ID) {
            $this->handleHello($message);
        } else {
            $request?->answer($message);
            if ($request?->method !== 'lock') {
                unset($this->table[$id]);
            }
        }
        return true;
    }

    /** @param Message $message the reply to `hello`, or an error about the whole connection */
    private function handleHello(array $message): void
    {
        if (isset($message['result']['defaults'])) {
            $this->defaultWait = ($message['result']['defaults']['wait_ms'] ?? INF) / 1000;
            return;
        }
        $this->connection?->shutDown();
        if (isset($message['error']) && $message['error']['data']['reason'] === 'limit') {
            throw Request::exception($message['error']);
        }
        $problem = "the server at $this->socket is not rlockd 0.3.0 or later";
        throw new RlockException('unsupported', $problem);
    }
}
