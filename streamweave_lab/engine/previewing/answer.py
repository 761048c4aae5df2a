"""Preview: the answer of `run.preview`, and how it prints.

The fields of these classes are bounded and redacted, so they can be sent as JSON. The items themselves are kept beside
the fields, and never leave the run's process.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from html import escape
from typing import Any, NamedTuple

from streamweave_lab.engine.events.item_cells import ItemCell
from streamweave_lab.helpers.platforms.hosts import styled
from streamweave_lab.helpers.showing import did_you_mean, how_many

SHOWN_ROWS = 50
"""The most rows of each kind that a sink has as text."""
_PRINTED_ROWS = 5


class Changed(NamedTuple):
    """One row, as it is in each version."""

    before: Any
    after: Any


@dataclass(frozen=True)
class RowText:
    """An item as the graph's `redact` shows it, with secrets masked."""

    text: str
    cells: tuple[ItemCell, ...] = ()
    """Its fields, if it has any."""


@dataclass(frozen=True)
class RowTexts:
    """The first rows of one kind, and how many there are in all."""

    count: int = 0
    first: tuple[RowText, ...] = ()


@dataclass(frozen=True)
class SinkPreview:
    """The rows that one sink would get: `before` without the change, and `after` with it.

    In the run's process, the lists have all items as they are. For an attached run they have the first 50 as redacted
    texts, and `rows["after"].count` says how many there are.
    """

    name: str
    rows: dict[str, RowTexts] = field(default_factory=dict)
    """By "before", "after", "added", "removed", "changed_from" and "changed_to". The last two are in the same order."""
    first_difference: str | None = None
    """The first node on the way to this sink that sends other items; None if the sink gets the same."""
    stopped_before: str | None = None
    """The node, such as a Call, before which the preview stops on a way to this sink. The lists lack those rows."""

    @property
    def before(self) -> list[Any]:
        """The items that the sink gets without the change."""
        return self._list("before")

    @property
    def after(self) -> list[Any]:
        """The items that it gets with the change."""
        return self._list("after")

    @property
    def added(self) -> list[Any]:
        """The items that it gets only with the change."""
        return self._list("added")

    @property
    def removed(self) -> list[Any]:
        """The items that it gets only without the change."""
        return self._list("removed")

    @property
    def changed(self) -> list[Changed]:
        """The pairs of rows that differ, but are the same row by the sink's key or by the fields that identify them."""
        return [*map(Changed, self._list("changed_from"), self._list("changed_to"))]

    @property
    def differs(self) -> bool:
        """Whether a row is added, removed or changed. The order of the rows does not count."""
        return any(map(self._count, ("added", "removed", "changed_to")))

    def with_items(self, items: dict[str, list[Any]]) -> SinkPreview:
        """Keep the items of which `rows` has the texts, and return this object. For the engine."""
        vars(self)["_items"] = items
        return self

    def _list(self, kind: str) -> list[Any]:
        if kind in (items := vars(self).get("_items", {})):
            return list(items[kind])
        return [row.text for row in self._first(kind, SHOWN_ROWS)]

    def _count(self, kind: str) -> int:
        return self.rows.get(kind, RowTexts()).count

    def _first(self, kind: str, most: int) -> tuple[RowText, ...]:
        return self.rows.get(kind, RowTexts()).first[:most]

    @property
    def _has_rows(self) -> bool:
        return bool(self._count("before") or self._count("after"))

    @property
    def summary(self) -> str:
        """One line with the counts, and the first difference."""
        if self.stopped_before and not self._has_rows:
            return f"{self.name}: not reached, because the preview stops before {self.stopped_before}"
        name = f"{self.name}, without what comes through {self.stopped_before}" if self.stopped_before else self.name
        if not self.differs:
            return f"{name}: {how_many(self._count('after'), 'row')}, no difference"
        kinds = {"added": "added", "removed": "removed", "changed": "changed_to"}
        counts = ", ".join(f"{self._count(kind):,} {word}" for word, kind in kinds.items() if self._count(kind))
        sizes = f"{self._count('before'):,} → {how_many(self._count('after'), 'row')}"
        return f"{name}: {sizes} ({counts}); the first difference is at {self.first_difference}"

    def _differences(self) -> Iterator[tuple[str, RowText, RowText | None]]:
        """Yield a sign and a row for the first differences, and for a changed row also what it was."""
        for sign, kind in (("-", "removed"), ("+", "added")):
            yield from ((sign, row, None) for row in self._first(kind, _PRINTED_ROWS))
        pairs = zip(self._first("changed_to", _PRINTED_ROWS), self._first("changed_from", _PRINTED_ROWS), strict=True)
        yield from (("~", row, was) for row, was in pairs)

    def _rest(self) -> list[str]:
        left_out = sum(max(0, self._count(kind) - _PRINTED_ROWS) for kind in ("added", "removed", "changed_to"))
        return [f"… and {left_out:,} more"] if left_out else []

    def __repr__(self) -> str:
        rows = [f"{sign} {_change_text(was, row) if was else row.text}" for sign, row, was in self._differences()]
        return "\n  ".join([self.summary, *rows, *self._rest()])

    @styled
    def _repr_html_(self) -> str:
        differences = [*self._differences()]
        names = [*dict.fromkeys(name for _, row, was in differences for name in _cells(was) | _cells(row))]
        lines = [_table_row("th", ["", *map(escape, names)])] if differences else []
        for sign, row, was in differences:
            new, old = _cells(row), _cells(was or row)
            cells = [_cell_html(old.get(name, ""), new.get(name, "")) for name in names]
            lines.append(_table_row("td", [_WORDS[sign], *cells], _COLORS[sign]))
        lines += [
            f'<tr style="background:transparent"><td colspan="{len(names) + 1}">{text}</td></tr>'
            for text in self._rest()
        ]
        table = f"<table>{''.join(lines)}</table>" if lines else ""
        return f"<div><b>{escape(self.name)}</b>{escape(self.summary.removeprefix(self.name))}</div>{table}"


_WORDS = {"-": "removed", "+": "added", "~": "changed"}
_COLORS = {"-": "#d6272822", "+": "#2ca02c22", "~": "transparent"}  # they suit light and dark themes


def _cells(row: RowText | None) -> dict[str, str]:
    return {} if row is None else {cell.name: cell.text for cell in row.cells} or {"item": row.text}


def _change_text(was: RowText, row: RowText) -> str:
    old, new = _cells(was), _cells(row)
    if len(new) == 1 or old.keys() != new.keys() or old == new:  # cells are cut, so they may hide the difference
        return f"{was.text} → {row.text}"
    return ", ".join(f"{name}: {text}" + f" → {new[name]}" * (text != new[name]) for name, text in old.items())


def _cell_html(old: str, new: str) -> str:
    return escape(new) if old == new else f"<del>{escape(old)}</del> <ins>{escape(new)}</ins>"


def _table_row(tag: str, cells: list[str], color: str = "transparent") -> str:
    return f'<tr style="background:{color}">{"".join(f"<{tag}>{cell}</{tag}>" for cell in cells)}</tr>'


@dataclass(frozen=True, repr=False)
class Preview:
    """The effect of a change on the next items of a run. `preview["ledger"]` has the rows of that sink."""

    graph: str
    changes: tuple[str, ...]
    """The changes, such as "minimum: 10 → 40"."""
    summary: str
    items: int = 0
    """How many items both versions have got, from all sources together."""
    sinks: dict[str, SinkPreview] = field(default_factory=dict)
    """By name. A node before which the preview has stopped is among them, with the items that it would get."""
    first_difference: str | None = None
    """The first node that sends other items with the change; None if there is none."""
    ended_early: str | None = None
    """Why there are fewer items than were asked for, or why a version has not finished them; None if neither is so."""
    complete: bool = True
    """Whether both versions have finished their items. If not, the rows are those that had arrived by then."""
    notes: tuple[str, ...] = ()

    def __getitem__(self, sink: str) -> SinkPreview:
        """Return what a sink would get. Raises: KeyError."""
        if sink not in self.sinks:
            hint = did_you_mean(str(sink), self.sinks, f"it has {', '.join(self.sinks)}", repr)
            raise KeyError(f"the preview of {self.graph!r} has no sink {sink!r}; {hint}")
        return self.sinks[sink]

    def __iter__(self) -> Iterator[str]:
        return iter(self.sinks)

    @property
    def differs(self) -> bool:
        """Whether any sink would get other rows."""
        return any(sink.differs for sink in self.sinks.values())

    def _title(self) -> str:
        return f"Preview of {self.graph} ({'; '.join(self.changes)})"

    def _shown_sinks(self) -> list[SinkPreview]:
        has_rows = self.items or any(sink._has_rows for sink in self.sinks.values())
        return sorted(self.sinks.values(), key=lambda sink: not sink.differs) if has_rows else []

    def __repr__(self) -> str:
        return "\n".join([self._title(), self.summary, *map(repr, self._shown_sinks()), *self.notes])

    @styled
    def _repr_html_(self) -> str:
        sinks = "".join(sink._repr_html_() for sink in self._shown_sinks())
        notes = "".join(f"<li>{escape(note)}</li>" for note in self.notes)
        head = f"<p><b>{escape(self._title())}</b><br>{escape(self.summary)}</p>"
        return f'<div class="tex2jax_ignore mathjax_ignore">{head}{sinks}<ul>{notes}</ul></div>'
