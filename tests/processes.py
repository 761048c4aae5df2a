"""The processes that a test has started."""

import gc
import os
from typing import Any

import psutil


def children() -> list[Any]:
    """Return the processes of this one, without the servers of PostgreSQL and Kafka that other tests have started."""
    return [child for child in psutil.Process().children(recursive=True) if child.name() not in ("postgres", "java")]


def fork() -> int:
    """Do as `os.fork`, but the child never collects the garbage of earlier tests.

    A client such as DuckDB's crashes or hangs when it is freed in a process that lacks its threads.
    """
    was_enabled = gc.isenabled()
    gc.disable()  # Python runs the hooks of a fork before it returns
    if (child := os.fork()) == 0:
        gc.freeze()
    if was_enabled:
        gc.enable()
    return child
