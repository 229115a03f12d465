# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""An outage of Redis that ends every lock with the default ttl, in less than a second."""

import signal
from contextlib import closing, contextmanager
from typing import Iterator

from hosts import LONG, Stage, rlock, wait_until


@contextmanager
def followed_by_outage(stage: Stage) -> Iterator[None]:
    """The block locks on host one. Redis then stops for longer than that host's default ttl."""
    with open(stage.directory / "one.conf", "a") as configuration:
        configuration.write("[lease]\nttl = 300ms\n")
    stage.one.daemon.send_signal(signal.SIGHUP)
    wait_until(lambda: "reloaded" in (stage.directory / "one.conf.log").read_text())
    yield
    with closing(rlock.Client(stage.one.socket)) as client:
        # The witness outlasts every lease with the default ttl, whenever the two were renewed.
        witness = rlock.lock("witness", wait=LONG, ttl=0.6, client=client)
        witness.acquire()
        stage.redis.send_signal(signal.SIGSTOP)
        stage.assertTrue(witness.lost.wait(LONG))
        stage.redis.send_signal(signal.SIGCONT)
    stage.two.run(f"rlock run -w {LONG} witness true")
