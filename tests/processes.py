"""The processes that a test has started."""

from typing import Any

import psutil


def children() -> list[Any]:
    """Return the processes of this one, without the servers of PostgreSQL and Kafka that other tests have started."""
    return [child for child in psutil.Process().children(recursive=True) if child.name() not in ("postgres", "java")]
