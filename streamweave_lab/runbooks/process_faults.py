"""Graphs for the fire drills in which a process fails, is killed, hangs or cannot write its checkpoints.

A fire drill runs one of these graphs as a throwaway service, so that a runbook can be practised on it. Each graph is
healthy until the drill creates a certain file in the service's working directory.

An order is just its number. `Orders` sends these, and `numbered_rows` writes a row for each to a file, in which the
drill finally checks that none was lost or doubled.
"""

from __future__ import annotations

import asyncio
import os
import resource
import signal
from pathlib import Path
from typing import Any

from streamweave_lab.graph.graph import Graph
from streamweave_lab.operators import Map, MapAsync
from streamweave_lab.runbooks.orders import Orders, numbered_rows

_FREE_BYTES = 2_000_000
"""The limit on the size of files that stands in for a full disk."""
_SECONDS_TO_LIVE = 1.5  # long enough for Prometheus to scrape the process once


# Sends each order as text. The first order after the file `poison` has appeared gets a "#" in front.
def _as_text(order: int) -> str:
    poison = Path("poison")
    if not poison.exists():
        return str(order)
    if not poison.read_text():
        poison.write_text(str(order))  # so that it is the same order after each start
    return f"#{order}" if order == int(poison.read_text()) else str(order)


def _parse(text: str) -> int:
    return int(text)


def _parse_with_sign(text: str) -> int:
    return int(text.removeprefix("#"))


def strict_parser() -> Graph:
    """Return a graph that fails on an order such as "#123". One arrives when the empty file `poison` appears."""
    return Graph("shop", numbered_rows(Orders("orders") >> Map("text", _as_text) >> Map("parse", _parse)))


def corrected_parser() -> Graph:
    """Return the version of `strict_parser` that understands such an order."""
    return Graph("shop", numbered_rows(Orders("orders") >> Map("text", _as_text) >> Map("parse", _parse_with_sign)))


async def _pack(order: int) -> int:
    if _exists("memory-limit"):
        asyncio.get_running_loop().call_later(_SECONDS_TO_LIVE, os.kill, os.getpid(), signal.SIGKILL)
    return order


def short_of_memory() -> Graph:
    """Return a graph that kills its own process after a short time, if the file `memory-limit` exists."""
    return Graph("shop", numbered_rows(Orders("orders") >> MapAsync("pack", _pack, concurrency=1)))


async def _pay(order: int) -> int:
    while _exists("outage"):  # noqa: ASYNC110 - another process deletes the file
        await asyncio.sleep(0.2)
    return order


def slow_payments() -> Graph:
    """Return a graph whose node "pay" waits while the file `outage` exists."""
    return Graph("shop", numbered_rows(Orders("orders") >> MapAsync("pay", _pay, concurrency=1)))


class _LargeState(Map[int, int]):
    """Passes orders on, and has a state just above the limit on file sizes.

    Under that limit, checkpoints cannot be written, while the smaller log and output files still can.
    """

    def snapshot(self) -> bytes:
        # This is called for each checkpoint, so it is the place to turn the limit on or off. The file `old-export.csv`
        # plays the clutter that has filled the disk.
        _, highest = resource.getrlimit(resource.RLIMIT_FSIZE)
        resource.setrlimit(resource.RLIMIT_FSIZE, (_FREE_BYTES if _exists("old-export.csv") else highest, highest))
        return os.urandom(_FREE_BYTES + 1)

    def restore(self, state: Any) -> None:
        """Ignore the state: only its size matters."""


def short_of_space() -> Graph:
    """Return a graph whose process may not write a file as large as its state while `old-export.csv` exists."""
    return Graph("shop", numbered_rows(Orders("orders") >> _LargeState("stock", int)))


def _exists(name: str) -> bool:
    return Path(name).exists()
