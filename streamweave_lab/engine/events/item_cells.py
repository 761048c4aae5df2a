"""Split an item into the cells of the console's table of items. The columns are those that a sink's table has."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from streamweave_lab.errors import user_failure
from streamweave_lab.helpers.showing import cut_to, instant, printable_line, show_briefly, show_text

LONGEST_CELL = 100
"""Characters of a field's name, and of its value."""


class ItemCell(NamedTuple):
    """One field of an item, as text."""

    name: str
    text: str
    is_number: bool


def cells_of(item: Any, hide: Callable[[str], str], margin: int) -> tuple[ItemCell, ...]:
    """Return the fields of an item, one cell for a number, and none for anything else. Never raises.

    `hide` masks secrets. It sees `margin` characters more than are shown, to find one that the cut would halve.
    """
    from streamweave_lab.tables_and_charts.cells import (  # it imports the windows
        EventTime,
        is_number,
        is_split,
        values_of,
    )

    limit = LONGEST_CELL + margin

    def text_of(value: Any) -> str:
        if isinstance(value, EventTime):
            return instant(value)
        if type(value) is str and value:
            return cut_to(value, limit)
        # The `repr` of a number of NumPy or of a Decimal has its class. A huge int has no `str`.
        return show_text(value, limit) if is_number(value) and type(value) is not int else show_briefly(value, limit)

    def cell_of(field: str, value: Any) -> ItemCell:
        name = hide(text_of(field))
        # Only its name tells that the value of a field such as "Authorization" is a secret.
        text = hide(f"{name}: {text_of(value)}").removeprefix(f"{name}: ")
        return ItemCell(_short_line(name), _short_line(text), is_number(value))

    try:
        values = values_of(item) if is_split(item) or is_number(item) else {}
        return tuple(cell_of(field, value) for field, value in values.items())
    except user_failure():  # such as a proxy whose `__class__` raises; the item's text is shown instead
        return ()


def _short_line(text: str) -> str:
    return printable_line(cut_to(text, LONGEST_CELL))
