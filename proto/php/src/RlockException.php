<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock;

use Rlock\Internal\Keys;

/** A call has failed. Subclasses stand for the failures that programs usually handle. */
class RlockException extends \RuntimeException
{
    /** The name of the error in the protocol, such as "timeout" or "denied". */
    public readonly string $reason;

    /** @var array<string, mixed> The details, such as "key", "holder" or "why". */
    public array $data;

    /**
     * Accepts a reason, a message and data. It also accepts the arguments of any other exception,
     * which mocks pass; the reason is then the usual one of the class.
     *
     *     new LostException('not_held', 'the lock was lost', ['why' => 'forced'])
     *     new LostException('the lock was lost', $code, $previous)
     *     new LostException()
     *
     * @param ?string $reason the reason if a message follows, and otherwise the message
     * @param string|int|null $message the message, or the code
     * @param array<string, mixed>|\Throwable|null $data the data, or the previous exception
     */
    final public function __construct(
        ?string $reason = null,
        string|int|null $message = null,
        array|\Throwable|null $data = [],
        int $code = 0,
        ?\Throwable $previous = null,
    ) {
        if (is_int($message)) {
            $code = $message;
        }
        if (!is_string($message)) {
            [$reason, $message] = [null, $reason ?? ''];
        }
        if ($data instanceof \Throwable) {
            $previous = $data;
        }
        $this->reason = $reason ?? match (static::class) {
            TimeoutException::class => 'timeout',
            UnavailableException::class => 'unavailable',
            LostException::class => 'not_held',
            default => 'unknown',
        };
        $this->data = is_array($data) ? $data : [];
        parent::__construct($message, $code, $previous);
    }

    /**
     * @internal Adds the keys of the call that has failed to the message and the data.
     *
     * @param string|array<mixed> $keys
     */
    final public function addKeys(string|array $keys): static
    {
        $keys = array_values((array) $keys);
        // An error that names another key comes from a signal handler that has used another lock.
        if ($keys === [] || !in_array($this->data['key'] ??= $keys[0], $keys, true)) {
            return $this;
        }
        $this->message = Keys::append($this->message, $keys);
        return $this;
    }

    /**
     * Leaves out the arguments in the trace. They include closures and locks, which cannot be
     * serialized, and the secret name of the session.
     *
     * @return array<string, mixed>
     */
    public function __serialize(): array
    {
        $withoutArguments = static fn (array $call): array => array_diff_key($call, ['args' => 0]);
        $trace = array_map($withoutArguments, $this->getTrace());
        return ["\0Exception\0trace" => $trace] + (array) $this;
    }
}
