# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Tests the module rlock in asyncio."""

import asyncio
import random
import threading
import unittest

from stage import LONG, Alone, Case, FakeDaemon, rlock, skip_for_lack_of


def run(test):
    return lambda self: asyncio.run(asyncio.wait_for(test(self), 4 * LONG))


class Tasks(Case):
    @run
    async def test_function(self):
        @rlock.lock("k")
        async def work():
            self.assertEqual(rlock.call("inspect", key="k")["state"], "held")
            return 7

        self.assertEqual(await work(), 7)

    @run
    async def test_thousand(self):
        places = [Alone() for _ in range(10)]

        async def work(i):
            async with rlock.lock("k%d" % (i % 10), wait=LONG):
                with places[i % 10]:
                    await asyncio.sleep(0)

        await asyncio.gather(*map(work, range(1000)))
        self.assertEqual([place.n_visits for place in places], 10 * [100])

    @run
    async def test_in_order(self):
        """Also the first requests of a client, which wait for its connection."""
        for i in range(10):
            client = rlock.Client()
            served = []

            async def work(n):
                async with rlock.lock("k%d" % i, wait=LONG, client=client):
                    served.append(n)

            await asyncio.gather(*map(work, range(20)))
            self.assertEqual(served, list(range(20)))
            client.close()

    @run
    async def test_watch(self):
        async with rlock.lock("k") as held:
            async for holder in rlock.watch("k"):
                self.assertEqual(holder["fence"], held.fence)
                break

    @run
    async def test_cancelled_watch(self):
        with FakeDaemon({"hello": ("result", FakeDaemon.HELLO)}.get) as daemon:
            task = asyncio.ensure_future(rlock.watch("k", daemon.client).__anext__())
            loop = asyncio.get_running_loop()
            _, request_id = await loop.run_in_executor(None, daemon.wait_for, "watch")
            task.cancel()
            await asyncio.wait([task])
            self.assertEqual(daemon.wait_for("unlock")[0], {"lock": request_id})

    @run
    async def test_cancelled_while_it_waits(self):
        async with rlock.lock("k"):
            task = asyncio.ensure_future(rlock.lock("k").__aenter__())
            while rlock.call("stats")["claims_waiting"] == 0:
                await asyncio.sleep(0.001)
            task.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await task
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(rlock.lock("k").__aenter__(), 0.01)

    @run
    async def test_storm(self):
        """Tasks are cancelled at any moment."""
        dice = random.Random(1)
        places = [Alone() for _ in range(3)]

        async def work(i):
            async with rlock.lock("k%d" % (i % 3), wait=LONG):
                with places[i % 3]:
                    await asyncio.sleep(dice.random() / 1000)

        tasks = [asyncio.ensure_future(work(i)) for i in range(600)]
        for task in dice.sample(tasks, 400):
            await asyncio.sleep(dice.random() / 2000)
            task.cancel()
        ends = await asyncio.gather(*tasks, return_exceptions=True)
        self.assertLessEqual({type(end) for end in ends}, {type(None), asyncio.CancelledError})
        self.assertGreaterEqual(sum(place.n_visits for place in places), 200)

    @run
    async def test_lost(self):
        """A lost lock cancels the task in its block, and the task may go on after it."""
        is_stopped = False
        with self.assertRaises(rlock.LostError):
            async with rlock.lock("k"):
                rlock.call("force_unlock", key="k")
                try:
                    await asyncio.sleep(LONG)
                finally:
                    is_stopped = True
        self.assertTrue(is_stopped)
        await asyncio.sleep(0.001)

    @run
    async def test_lost_and_cancelled(self):
        """A task that others have cancelled as well stays cancelled."""
        if not hasattr(asyncio.Task, "uncancel"):
            skip_for_lack_of("Python 3.11")

        async def work():
            async with rlock.lock("k") as l:
                rlock.call("force_unlock", key="k")
                l.lost.wait(LONG)
                task.cancel()
                await asyncio.sleep(LONG)

        task = asyncio.ensure_future(work())
        with self.assertRaises(asyncio.CancelledError):
            await task

    @run
    async def test_ten_thousand_in_order(self):
        """They need one connection, over which other keys are served meanwhile."""
        n_connections = rlock.call("stats")["connections_total"]
        served = []

        async def work(n):
            async with rlock.lock("k", wait=rlock.FOREVER):
                served.append(n)

        async with rlock.lock("k"):
            tasks = [asyncio.ensure_future(work(n)) for n in range(10_000)]
            while (await rlock.call_async("stats"))["claims_waiting"] < len(tasks):
                pass
            async with rlock.lock("other", wait=0):
                self.assertEqual(served, [])
        await asyncio.gather(*tasks)
        self.assertEqual(served, list(range(len(tasks))))
        self.assertEqual(rlock.call("stats")["connections_total"], n_connections)

    @run
    async def test_awaitable_calls(self):
        lock = await rlock.lock("k").acquire_async()
        self.assertFalse(await rlock.try_lock_async("k"))
        waiting = asyncio.ensure_future(rlock.lock("k").acquire_async())
        await lock.refresh_async(note="busy")
        self.assertEqual((await rlock.call_async("inspect", key="k"))["holder"]["note"], "busy")
        await lock.release_async()
        await (await waiting).release_async()
        async with await rlock.try_lock_async("k") as lock:
            self.assertTrue(lock.valid())
        self.assertFalse(lock.valid())

    @run
    async def test_one_object_for_all_tasks(self):
        lock, place, fences = rlock.lock("k"), Alone(), set()

        async def work():
            async with lock:
                with place:
                    await asyncio.sleep(0)
                    fences.add(lock.fence)

        await asyncio.gather(*(work() for _ in range(20)))
        self.assertEqual(len(fences), 20)

    def test_lock_outlives_its_loop(self):
        lock = asyncio.run(rlock.lock("k").acquire_async())
        self.open_client().call("force_unlock", key="k")
        self.assertTrue(lock.lost.wait(LONG))
        self.assertRaises(rlock.LostError, lock.release)

    def test_two_loops(self):
        place = Alone()

        async def work():
            for _ in range(50):
                async with rlock.lock("k", wait=LONG):
                    with place:
                        await asyncio.sleep(0)

        threads = [threading.Thread(target=asyncio.run, args=(work(),)) for _ in range(2)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(place.n_visits, 100)


if __name__ == "__main__":
    unittest.main()
