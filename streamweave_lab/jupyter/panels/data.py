"""Prepare the descriptions of ports for the console's tab Data, and keep those that Compare holds.

The page gets finished texts. Each value, bar and type is a *choice*: a click on it asks `ExamplesQuestion` with the
choice's `where`. A held description outlasts the drawer, so that the user can change something and come back.
"""

from __future__ import annotations

from collections import Counter
from itertools import zip_longest
from typing import Any

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.data.changes import FEWEST_ITEMS
from streamweave_lab.status.data.description import Description, FieldDescription, figure, share_text

_SHOWN_FIELDS = 60
_SHOWN_VALUES = 4


class Pictures:
    """The latest and the held description of each port that a console has shown."""

    def __init__(self) -> None:
        self._latest: dict[str, Description] = {}
        self._held: dict[str, tuple[Description, float]] = {}
        self.turns = Counter[str]()
        """By port. Each hold begins a new turn, so that the same items are not on both sides."""

    def hold(self, port: str, *, is_wanted: bool) -> None:
        """Hold the latest description of a port, or let go of the held one."""
        if not is_wanted:
            self._held.pop(port, None)
        elif port in self._latest and port not in self._held:
            self._held[port] = self._latest[port], SYSTEM_CLOCK.wall()
            self.turns[port] += 1

    def expect_code(self, port: str) -> str:
        """Return an Expect for the held description, or else for the latest. Raises: ValueError."""
        latest = self._latest.get(port, Description(port, ""))
        return (self._held[port][0] if port in self._held else latest).as_expect()

    def shown(self, description: Description, search: str) -> dict[str, Any]:
        """Return what the tab shows: the fields whose names contain `search`, the changed ones first."""
        port, summary = description.port, description.summary
        if description.fields or port not in self._latest:
            self._latest[port] = description
        elif self._latest[port].fields:
            summary += " These figures are from earlier items."
        latest = self._latest[port]
        held, held_at = self._held.get(port, (None, None))
        is_compared = held is not None and held is not latest and min(held.seen, latest.seen) >= FEWEST_ITEMS
        found = latest.compare(held) if held and is_compared else []
        changes = grouped((each.field, each.text) for each in found)
        verdict = f"{how_many(len(changes), 'field')} changed" if changes else "nothing has changed"
        fields = {each.name: each for each in latest.fields}
        names = [name for name in {**changes, **fields} if search.lower() in name.lower()]
        if len(names) > _SHOWN_FIELDS:
            summary += f" These are {_SHOWN_FIELDS} of {len(names):,} fields."
        return {
            "summary": summary,
            "fields": len(fields),
            "rows": [_row(name, fields.get(name), changes.get(name, [])) for name in names[:_SHOWN_FIELDS]],
            "can_hold": latest.seen >= FEWEST_ITEMS,
            "held_at": held_at,
            "verdict": verdict if is_compared else f"waiting for {FEWEST_ITEMS} items",
        }


def _row(name: str, field: FieldDescription | None, changes: list[str]) -> dict[str, Any]:
    """Return a row of the table. A lost field has only its name and its change."""
    row = {"name": name, "change": "; ".join(changes)}
    if field is None:
        return row
    figures = {"median": field.percentiles[50], "mean": field.mean, "std": field.std} if field.percentiles else {}
    values = [] if field.histogram else [*field.commonest.items()][:_SHOWN_VALUES]
    return row | {
        "types": [_choice(kind, share, type=kind) for kind, share in field.types.items()],
        "missing": [_choice("missing", field.missing, type="NoneType")] if field.missing else [],
        "distinct": field.distinct_text,
        "range": field.range,
        "figures": ", ".join(f"{word} {figure(number)}" for word, number in figures.items() if number is not None),
        "values": [_choice(value, share, value=value) for value, share in values],
        "bars": _bars(field),
    }


def _bars(field: FieldDescription) -> list[dict[str, Any]]:
    bars = []
    for (low, share), high in zip_longest(field.histogram, [low for low, _ in field.histogram[1:]]):
        text = f"{figure(low)} or more" if high is None else f"{figure(low)} to below {figure(high)}"
        bars.append(_choice(text, share, low=low, high=high))
    return bars


def _choice(text: str, share: float, **where: Any) -> dict[str, Any]:
    return {"text": text, "share": share, "percent": share_text(share), "where": where}
