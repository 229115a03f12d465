# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Jobs with annotations. This is not run: `make lint` lets mypy check it, which with --strict also
fails if it does not find a marked mistake."""

from datetime import timedelta
from typing import Optional

import rlock


@rlock.job("report", once_per=timedelta(hours=1))
def report(name: str) -> int:
    return len(name)


@rlock.job(lambda tenant: f"bill/{tenant}", once_per=86400)
def bill(tenant: str) -> None:
    print(tenant)


class Shop:
    @rlock.job("count", once_per=3600)
    async def count(self, name: str) -> int:
        return len(name)


async def use() -> Optional[int]:
    return report("sales") or await Shop().count("stock")


async def mistakes() -> None:
    rlock.job(lambda: 7, once_per=60)  # type: ignore[arg-type, return-value]
    bill(7)  # type: ignore[arg-type]
    report(7)  # type: ignore[arg-type]
    await Shop().count()  # type: ignore[call-arg]
    report("sales").bit_length()  # type: ignore[union-attr]
    (await Shop().count("stock")).bit_length()  # type: ignore[union-attr]
