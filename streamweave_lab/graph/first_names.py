"""The attribute names that each public base class, such as `Step`, had when it was first published.

A later release may add a name to a base class that a user's subclass already has for something else. `own_names.py`
keeps the two meanings apart, but only for such later names. The first names are shared with subclasses, as usual in
Python, because their authors could know them.

Each line of `first_names.txt` has the name of a class and then its first names, without those of its public bases.
Never add a name to a line of that file.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from functools import cache
from pathlib import Path

_LATER_BASES = ("Committing", "DestinationSink")
"""These became bases of classes that were public already. Only their own subclasses could know their names."""


@cache
def first_names() -> dict[str, list[str]]:
    """Return the first names by the name of their class."""
    lines = Path(__file__).with_name("first_names.txt").read_text(encoding="utf-8").splitlines()
    return {kind: names for kind, *names in map(str.split, lines)}


def first_names_of(classes: Iterable[type], extended: Container[type]) -> set[str]:
    """Return the names that the author of a user's subclass could know.

    `classes` are all its bases in this package, and `extended` are those from which the user's classes derive directly.
    """
    known = [each for each in classes if each.__name__ not in _LATER_BASES or each in extended]
    return {name for each in known for name in first_names().get(each.__name__, ())}
