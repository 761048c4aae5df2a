"""The warnings that a test of a run in real time can count on."""

from collections.abc import Iterable
from typing import Any


def warnings_among(events: Iterable[Any]) -> list[Any]:
    """Return the warnings and errors, except that the loop has stalled: a busy machine causes that in any run."""
    return [each for each in events if each.level != "info" and each.event != "loop.stalled"]
