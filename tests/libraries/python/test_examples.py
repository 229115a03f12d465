# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Runs the named examples of the package's README. Those with a scheduler are in in_apscheduler.py,
and its short lock is in virtual_time.py."""

import ast
import asyncio
import sys
import threading
import unittest
from typing import Any

from stage import LONG, Case, example, rlock, skip_for_lack_of, state


def as_coroutine(code: str, **names: Any) -> Any:
    return eval(compile(code, "README.md", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names)


class Examples(Case):
    def test_order(self) -> None:
        def ship(order_id: int) -> None:
            states.append(state(f"order/{order_id}"))

        async def ship_async(order_id: int) -> None:
            ship(order_id)

        states, code = [], example("python-order")
        asyncio.run(as_coroutine(code, order_id=7, ship=ship, ship_async=ship_async))
        self.assertEqual(states, ["held", "held"])

    def test_thread_keeps_its_lock_when_the_task_is_cancelled(self) -> None:
        if sys.version_info < (3, 9):
            skip_for_lack_of("Python 3.9")
        has_begun, can_end = threading.Event(), threading.Event()

        def migrate() -> None:
            has_begun.set()
            can_end.wait(LONG)

        async def main() -> str:
            names = {"asyncio": asyncio, "rlock": rlock, "migrate": migrate}
            task = asyncio.create_task(as_coroutine(example("python-thread"), **names))
            await asyncio.to_thread(has_begun.wait, LONG)
            task.cancel()
            await asyncio.wait([task])
            try:
                return state("migrations")
            finally:
                can_end.set()

        self.assertEqual(asyncio.run(main()), "held")


if __name__ == "__main__":
    unittest.main()
