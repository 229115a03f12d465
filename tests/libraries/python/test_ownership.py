# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Lets threads and tasks use one lock object in a random order, and compares what they and the
daemon see with a model of the rules in proto/python/rlock/_claims.py.

RLOCK_TEST_SEEDS=FIRST-LAST selects other seeds."""

import asyncio
import contextlib
import gc
import inspect
import os
import random
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from stage import LONG, Case, Interrupted, end_all_locks, rlock

N_STEPS = 40


class Attempt:
    """A grant, or a failed attempt if `fence` is None."""

    def __init__(self, actor, fence, block):
        self.actor, self.fence, self.block = actor, fence, block
        self.is_released = fence is None
        self.is_lost = False
        self.lost = None  # the library's event
        self.is_in_other_task = False  # the actor has only started the task that has acquired it
        self.is_guarded = False  # a loss cancels the actor


class Model:
    def __init__(self):
        self.attempts = []  # the oldest is the first
        self.open_blocks = []

    def grants(self):
        return [each for each in self.attempts if not each.is_released]

    def valid_grants(self):
        return [each for each in self.grants() if not each.is_lost]

    def last_of(self, actor):
        return next((each for each in reversed(self.attempts) if each.actor is actor), None)

    def attempt_of(self, block):
        return next(each for each in reversed(self.attempts) if each.block is block)

    def meant_by(self, actor, purpose):
        last = self.last_of(actor)
        if last is None:  # rule 3
            return (self.grants() or self.attempts[-1:] or [None])[0]
        if not last.is_released or last.fence is None or last.block in self.open_blocks:
            return last  # rules 1 and 2
        others = []  # rule 4
        if purpose != "valid":
            others += [each for each in self.grants() if each.block is None]
        if purpose == "read" and last.block is None:
            others += self.grants()
        return (others or [last])[0]


async def outcome_of(action):
    """Returns the result, or the class of the error."""
    try:
        result = action()
        return await result if inspect.isawaitable(result) else result
    except (rlock.Error, KeyError, Interrupted) as error:
        return type(error)


class Thread:
    """A thread of a pool."""

    n_cancellations = 0

    def __init__(self):
        self._pool = ThreadPoolExecutor(1)

    async def run(self, action):
        return await outcome_of(lambda: asyncio.wrap_future(self._pool.submit(action)))

    async def end(self):
        self._pool.shutdown()


class Task:
    """A task that outlives the cancellation which reports the loss of a lock."""

    n_cancellations = 0

    def __init__(self):
        self._jobs = asyncio.Queue()
        self._task = asyncio.ensure_future(self._serve())

    async def _serve(self):
        while True:
            try:
                action, done = await self._jobs.get()
            except asyncio.CancelledError:
                self.n_cancellations += 1
                continue
            if action is None:
                return
            done.set_result(await outcome_of(action))

    async def run(self, action):
        done = asyncio.get_running_loop().create_future()
        self._jobs.put_nowait((action, done))
        await asyncio.wait([done, self._task], return_when=asyncio.FIRST_COMPLETED)
        return (done if done.done() else self._task).result()

    async def end(self):
        self._jobs.put_nowait((None, None))
        await self._task


def fences_in_daemon():
    return sorted(each["fence"] for each in rlock.call("inspect", key="k").get("holders", ()))


def interrupt_exit(frame, event, _):
    if event == "call" and frame.f_code.co_name in ("__exit__", "__aexit__"):
        raise Interrupted


class Generator:
    """A `with` statement in a generator, which any thread or task can resume."""

    def __init__(self, lock):
        self.has_ended = False
        self.fences_at_end = None  # what the daemon had during the last line of the block
        self.steps = self.walk(lock)

    def walk(self, lock):
        try:
            with lock:
                try:
                    is_interrupted = yield
                finally:
                    self.fences_at_end = fences_in_daemon()
                sys.setprofile(interrupt_exit if is_interrupted else None)
        except rlock.NotHeldError:
            if self.steps is None:  # an abandoned generator has no caller
                return
            raise
        finally:
            self.has_ended = True
        yield

    def enter(self):
        return self.steps.send(None)

    def leave(self, is_interrupted):
        return self.steps.send(is_interrupted)

    def abandon(self):
        cycle, self.steps = [self.steps], None
        cycle.append(cycle)


class AsyncGenerator(Generator):
    async def walk(self, lock):
        try:
            async with lock:
                try:
                    is_interrupted = yield
                finally:
                    self.fences_at_end = fences_in_daemon()
                sys.setprofile(interrupt_exit if is_interrupted else None)
        except rlock.NotHeldError:
            if self.steps is None:
                return
            raise
        finally:
            self.has_ended = True
        yield

    def enter(self):
        return self.steps.asend(None)

    def leave(self, is_interrupted):
        return self.steps.asend(is_interrupted)


class Stack:
    def __init__(self, lock):
        self.lock, self.stack = lock, contextlib.ExitStack()

    def enter(self):
        self.stack.enter_context(self.lock)


class World:
    def __init__(self, test, seed):
        self.test, self.dice, self.model = test, random.Random(seed), Model()
        self.is_shared = self.dice.random() < 0.5
        self.lock = rlock.lock("k", shared=self.is_shared)
        self.actors = [Thread(), Thread(), Thread(), Task(), Task()]
        self.outsider = None  # an exclusive lock of another object
        self.cancellations = {}  # by task
        self.history = [f"seed {seed}:"]

    async def run(self):
        steps = [self.acquire] * 5 + [self.release] * 3 + [self.end_block] * 3
        steps += [self.lose, self.toggle_outsider, self.replace, self.collect]
        try:
            for _ in range(N_STEPS):
                step, index = self.dice.choice(steps), self.dice.randrange(len(self.actors))
                self.history.append(f"{step.__name__}({index})")
                await step(self.actors[index])
                await self.compare()
            while any(isinstance(block, Generator) for block in self.model.open_blocks):
                await self.end_block(self.actors[0])
        finally:
            await asyncio.gather(*(actor.end() for actor in self.actors), return_exceptions=True)

    def expect(self, seen, expected):
        self.test.assertEqual(seen, expected, " ".join(self.history))

    async def compare(self):
        if self.outsider is None:
            self.expect(fences_in_daemon(), [each.fence for each in self.model.valid_grants()])
        for actor in self.actors:
            read, valid = (self.model.meant_by(actor, purpose) for purpose in ("read", "valid"))
            self.expect(await actor.run(self.lock.valid), valid in self.model.valid_grants())
            self.expect(actor.n_cancellations, self.cancellations.get(actor, 0))
            if read is not None:
                self.expect(await actor.run(lambda: self.lock.fence), read.fence or KeyError)
                self.expect(await actor.run(lambda: self.lock.lost.is_set()), read.is_lost)

    async def acquire(self, actor):
        last, is_task = self.model.last_of(actor), isinstance(actor, Task)
        if last is not None and not last.is_released:
            if not last.is_in_other_task:
                self.expect(await actor.run(self.lock.acquire), rlock.Error)
            return
        block = last.block if last is not None and last.block in self.model.open_blocks else None
        kinds = [None] if block is not None else [None, None, Generator]
        if block is None and is_task:
            kinds.append(AsyncGenerator)
        if block is None and not any(isinstance(b, Stack) for b in self.model.open_blocks):
            kinds.append(Stack)
        kind = self.dice.choice(kinds)
        is_in_other_task = kind is None and is_task and self.dice.random() < 0.5
        if kind is not None:
            block = kind(self.lock)
            action = block.enter
        elif is_in_other_task:  # as in asyncio.wait_for() before Python 3.12

            def action():
                return asyncio.ensure_future(self.lock.acquire_async())

        else:
            action = self.lock.acquire_async if is_task else self.lock.acquire

        # The wait changes, so that only a request that must fail depends on a short time.
        is_free = self.outsider is None and (self.is_shared or not self.model.valid_grants())
        wait_ms = int(LONG * 1000) if is_free else self.dice.choice([0, 1])
        self.lock._options["wait_ms"] = wait_ms
        result = await actor.run(action)
        if is_free:
            self.expect(result, None if kind else self.lock)
            if kind is not None:
                block.of_library = self.lock._latest.block
                self.model.open_blocks.append(block)
        else:
            self.expect(result, rlock.WaitTimeoutError if wait_ms else rlock.HeldError)
        attempt = Attempt(actor, fences_in_daemon()[-1] if is_free else None, block)
        attempt.is_in_other_task, attempt.is_guarded = is_in_other_task, kind is AsyncGenerator
        attempt.lost = await actor.run(lambda: self.lock.lost)
        self.model.attempts.append(attempt)

    def end_attempt(self, attempt):
        """Returns what the release of that attempt raises."""
        if attempt is None or attempt.is_released:
            return rlock.NotHeldError
        attempt.is_released = True
        return rlock.LostError if attempt.is_lost else None

    async def release(self, actor):
        expected = self.end_attempt(self.model.meant_by(actor, "release"))
        action = self.lock.release_async if isinstance(actor, Task) else self.lock.release
        self.expect(await actor.run(action), expected)

    async def end_block(self, actor):
        if not self.model.open_blocks:
            return
        block = self.dice.choice(self.model.open_blocks)
        how = self.dice.choice(["leave", "leave", "abandon", "interrupt"])
        self.history.append(f"{how} {type(block).__name__}")
        if isinstance(block, Stack) and (how == "abandon" or block.stack is None):
            block.stack = None  # the block stays open for good
            await self.collect(actor)
            return
        own = self.model.last_of(actor)
        if isinstance(block, Stack) and own in self.model.grants() and own.block is None:
            return  # by rule 1, the stack would release the actor's own lock
        if isinstance(block, AsyncGenerator) and how != "abandon":
            actor = self.dice.choice([each for each in self.actors if isinstance(each, Task)])

        fences = fences_in_daemon()
        self.model.open_blocks.remove(block)
        expected = self.end_attempt(self.model.attempt_of(block))
        if isinstance(block, Stack):
            self.expect(await actor.run(block.stack.close), expected)
            return
        if how == "abandon":
            block.abandon()
        else:
            result = await actor.run(lambda: block.leave(how == "interrupt"))
            self.expect(result, Interrupted if how == "interrupt" else expected)
        # Without the GIL, an object that two threads have used can outlast one collection. And
        # asyncio closes an abandoned generator in a task of its own.
        give_up_at = time.monotonic() + LONG
        while not block.has_ended or block.of_library.claim is not None:
            self.expect(time.monotonic() < give_up_at, True)
            await self.collect(actor)
        self.expect(block.fences_at_end, fences)

    async def lose(self, _):
        if not self.model.valid_grants():
            return
        rlock.call("force_unlock", key="k", now=True)
        for attempt in self.model.valid_grants():
            attempt.is_lost = True
            if attempt.is_guarded:
                self.cancellations[attempt.actor] = self.cancellations.get(attempt.actor, 0) + 1
            self.expect(attempt.lost.wait(LONG), True)
        rlock.call("ping")  # the session has handled the notifications to their end

    async def toggle_outsider(self, _):
        if self.outsider is not None:
            self.outsider = self.outsider.release()
        elif not self.model.valid_grants() and self.dice.random() < 0.5:
            self.outsider = rlock.lock("k", wait=LONG).acquire()

    async def replace(self, actor):
        await actor.end()
        self.actors[self.actors.index(actor)] = type(actor)()

    async def collect(self, actor):
        await actor.run(gc.collect)


class Ownership(Case):
    def test_random_use(self):
        first, last = map(int, os.environ.get("RLOCK_TEST_SEEDS", "1-40").split("-"))
        gc.disable()  # the seed decides when and in which thread it runs
        gc.freeze()  # makes it quick
        for seed in range(first, last + 1):
            asyncio.run(self.run_world(seed))

    async def run_world(self, seed):
        try:
            await World(self, seed).run()
        finally:
            end_all_locks()


if __name__ == "__main__":
    unittest.main()
