<?php

// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

declare(strict_types=1);

namespace Rlock\Tests;

use PHPUnit\Framework\TestCase;
use Rlock\Client;
use Rlock\LostException;
use Rlock\RlockException;
use Rlock\TimeoutException;
use Rlock\UnavailableException;

/** Builds the exceptions as the tests of an application do, and stores them as a queue does. */
final class ExceptionsTest extends TestCase
{
    public static function classes(): array
    {
        return [
            [TimeoutException::class, 'timeout'],
            [LostException::class, 'not_held'],
            [UnavailableException::class, 'unavailable'],
            [RlockException::class, 'unknown'],
        ];
    }

    /** @dataProvider classes */
    public function testTheArgumentsOfAnyException(string $class, string $reason): void
    {
        $cause = new \LogicException();
        self::assertSame([$reason, '', [], 0, null], self::parts(new $class()));
        foreach ([new $class('x'), new $class(message: 'x')] as $failure) {
            self::assertSame([$reason, 'x', [], 0, null], self::parts($failure));
        }
        foreach ([new $class('x', 7), new $class('x', 7, null)] as $failure) {
            self::assertSame([$reason, 'x', [], 7, null], self::parts($failure));
        }
        $wrappers = [new $class('x', 7, $cause), new $class('x', code: 7, previous: $cause)];
        foreach ($wrappers as $failure) {
            self::assertSame([$reason, 'x', [], 7, $cause], self::parts($failure));
        }
    }

    /** @dataProvider classes */
    public function testAReasonWithAMessage(string $class): void
    {
        $data = ['why' => 'forced'];
        self::assertSame(['denied', '', [], 0, null], self::parts(new $class('denied', '')));
        $named = new $class(reason: 'denied', message: 'x', data: $data);
        foreach ([new $class('denied', 'x', $data), $named] as $failure) {
            self::assertSame(['denied', 'x', $data, 0, null], self::parts($failure));
        }
    }

    /** @dataProvider classes */
    public function testAMockThrowsIt(string $class): void
    {
        $mock = $this->createMock(\Countable::class);
        $mock->method('count')->willThrowException(new $class());
        $this->expectException($class);
        count($mock);
    }

    /** With PHP's development settings, a trace has arguments, such as closures and the session. */
    public function testSerialization(): void
    {
        $this->iniSet('zend.exception_ignore_args', '0');
        $build = fn (\Closure $inTrace) => new LostException('not_held', 'x', ['why' => 'forced']);
        $failures = [$build(fn () => 1)];
        try {
            (new Client(__DIR__ . '/none.sock', 0.01))->lock('a');
        } catch (UnavailableException $failure) {
            $failures[] = $failure;
        }
        self::assertCount(2, $failures);
        foreach ($failures as $failure) {
            $copy = unserialize(serialize($failure));
            self::assertInstanceOf($failure::class, $copy);
            self::assertSame(self::parts($failure), self::parts($copy));
            self::assertSame($failure->getLine(), $copy->getLine());
            self::assertSameSize($failure->getTrace(), $copy->getTrace());
        }
    }

    private static function parts(RlockException $e): array
    {
        return [$e->reason, $e->getMessage(), $e->data, $e->getCode(), $e->getPrevious()];
    }
}
