"""The names that subclasses of the public classes could know from the beginning.

`first_names.txt` has the names with which each class was first published, without those of its public bases. A subclass
shares these with the package, as usual in Python. Never add a name to a line of that file.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path


@cache
def first_names() -> dict[str, list[str]]:
    """Return the first names by the name of their class."""
    lines = Path(__file__).with_name("first_names.txt").read_text(encoding="utf-8").splitlines()
    return {kind: names for kind, *names in map(str.split, lines)}


__all__ = ["first_names"]
