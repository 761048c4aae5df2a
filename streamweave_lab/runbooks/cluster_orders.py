"""The graph that fire drills run on a cluster. A fire drill is a throwaway service on which a runbook is practised.

It is the shop of `orders.py` with one more node, "invoice", which misbehaves when the drill creates one of the files
below in the working directory. It does so only for one customer's orders. So only one shard is hit: the copy of the
graph that handles this customer on some worker.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

from streamweave_lab.graph.graph import Graph
from streamweave_lab.operators import ForEach
from streamweave_lab.runbooks import orders

STORE = "shards.db"
"""The SQLite file with the checkpoints of all shards."""
DAMAGED = "damaged-template"
"""While this exists, the shard kills each worker that runs it."""
FREEZE = "freeze"
"""The shard's worker removes this file, locks the store, and freezes."""
JAMMED = "printer-jam"
"""While this exists, the shard waits."""
WAITING = "waiting"
"""The shard creates this to tell the drill that it has begun to wait."""

_CUSTOMER = 1
"""The customer whose orders set the faults off."""


def _crash_or_freeze() -> None:
    if Path(DAMAGED).exists():
        print(f"invoice: crashed while reading {DAMAGED}", flush=True)
        os.kill(os.getpid(), signal.SIGKILL)
    if Path(FREEZE).exists():
        with closing(sqlite3.connect(STORE, timeout=60)) as db:
            db.execute("BEGIN IMMEDIATE")  # takes the write lock
            Path(FREEZE).unlink()
            signal.raise_signal(signal.SIGSTOP)  # with os.kill, this thread could release the lock before it stops


def _is_jammed() -> bool:
    if is_jammed := Path(JAMMED).exists():
        Path(WAITING).touch()
    return is_jammed


async def _invoice(row: dict[str, int]) -> None:
    if row["order"] % orders.CUSTOMERS == _CUSTOMER:
        _crash_or_freeze()
        while _is_jammed():  # noqa: ASYNC110 - another process removes the file
            await asyncio.sleep(0.2)


def graph() -> Graph:
    """Return the graph of `orders`, with the node "invoice" in which the faults happen."""
    rows = orders.numbered_rows(orders.Orders("orders"))  # the chain orders >> count >> rows
    count: Any = Graph("shop", rows).nodes["count"]  # this graph only serves to find the node to branch off from
    # Without the timeout, a jammed call would hang after 30 s, and the run would take a waiting reload back.
    return Graph("shop", rows, count >> ForEach("invoice", _invoice, timeout="1d"))
