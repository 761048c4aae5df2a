"""Lateness: the answer to "which lag do I need?", and how it prints."""

from __future__ import annotations

from dataclasses import dataclass
from html import escape
from math import ceil, floor

from streamweave_lab.showing import instant, printable, printable_line
from streamweave_lab.status.lateness.figures import LateItem

_UNITS = (("year", 365 * 86_400), ("day", 86_400), ("hour", 3600), ("minute", 60), ("second", 1))
_MOST_ROWS, _BAR = 8, 20
_HEADS = ("late by under", "items", "", "lag", "would keep")


@dataclass(frozen=True)
class LagChoice:
    """A lag, and what it would keep."""

    lag: float
    delay: float
    """By how many seconds the lag of a source is raised, at most. Results would come so much later."""
    share: float
    """The share of all items that would not be late: 0 to 1."""
    items: int
    """How many late items it keeps that the choice before it does not."""


@dataclass(frozen=True)
class LateRow:
    """A bar of the histogram, with its texts."""

    late_by: str
    items: int
    lag: str
    keeps: str
    is_advised: bool


@dataclass(frozen=True, repr=False)
class Lateness:
    """How late the items of a node came since the run began or resumed, and which `lag` would keep them.

    The advised `lag` is the smallest round one that keeps 99.9 % of the items; if the present one does, the smallest
    that keeps all. It does not wait for outliers. Without late items it is the present lag.

    A new run on the same items keeps at least the advised share. For sessions, on workers, and behind nodes that hold
    items back, a smaller lag may be enough. With several sources, each is raised by what its own late items need;
    sources whose items cannot be told apart, as behind a join, are raised alike. Where streams meet, timing has a part
    in which items are late, and the sentence says "about".
    """

    node: str
    sentence: str
    lag: float
    """The advised lag in seconds. With several sources it is the greatest of `lags`."""
    share: float
    """The share of the items that it would keep: 0 to 1."""
    delay: float
    """How many seconds later results would come with it."""
    lags: dict[str, float]
    """The advised lag of each source before the node. One that has sent no late items keeps its lag."""
    items: int
    late: int
    """How many of the items came too late for some or all of their results."""
    now: LagChoice
    """The present lag, and what it has kept."""
    choices: tuple[LagChoice, ...]
    """The histogram: each round lag that would keep more than the one before it."""
    samples: tuple[LateItem, ...]
    """A few late items, newest first, after the graph's `redact`: the first five, and then at most one a second."""
    rows: tuple[LateRow, ...] = ()
    """The histogram in at most ten bars, for people."""
    partly_late: int = 0
    """How many of the `late` items were still used, as in the later ones of their sliding windows."""

    def __post_init__(self) -> None:
        if not self.rows:
            object.__setattr__(self, "rows", self._rows())

    def lag_for(self, share: float) -> float:
        """Return the smallest round lag, from the present one on, that keeps this share of the items, such as 0.99.

        Raises: ValueError if the share is not between 0 and 1, or no lag reaches it.
        """
        if not 0 <= share <= 1:
            raise ValueError(f"a share is between 0 and 1, such as 0.99 for 99 %, not {share!r}")
        every = (self.now, *self.choices)
        if (found := next((each for each in every if each.share >= share), None)) is None:
            most = percent(max(each.share for each in every))
            raise ValueError(f"no lag keeps more than {most} of the items of {self.node}: {self.sentence}")
        return found.lag

    def _rows(self) -> tuple[LateRow, ...]:
        """Join neighbours into a few bars, of which one ends at the advised lag."""
        choices, rows, items = self.choices, list[LateRow](), 0
        each_row = ceil(len(choices) / _MOST_ROWS)
        for index, each in enumerate(choices):
            items += each.items
            is_advised = each.delay == self.delay and self.share > self.now.share
            if is_advised or (len(choices) - 1 - index) % each_row == 0:
                rows.append(LateRow(span(each.delay), items, written(each.lag), percent(each.share), is_advised))
                items = 0
        return tuple(rows)

    def _cells(self, row: LateRow) -> tuple[str, ...]:
        bar = "█" * ceil(_BAR * row.items / max(each.items for each in self.rows))
        return row.late_by, f"{row.items:,}", bar, row.lag, row.keeps

    def _sample_lines(self) -> list[str]:
        return [f"{printable_line(each.item)}  (event time {instant(each.time)})" for each in self.samples]

    def __str__(self) -> str:
        lines = [self.sentence]
        if self.rows:
            table = [_HEADS, *map(self._cells, self.rows)]
            widths = [max(map(len, column)) for column in zip(*table, strict=True)]
            for cells, is_advised in zip(table, (False, *(row.is_advised for row in self.rows)), strict=True):
                padded = (f"{cell:{side}{width}}" for cell, side, width in zip(cells, ">><>>", widths, strict=True))
                lines.append(f"  {'  '.join(padded)}{'  <- advised' if is_advised else ''}")
        if self.samples:
            lines += ["some late items:", *(f"  {line}" for line in self._sample_lines())]
        return printable("\n".join(lines))

    __repr__ = __str__

    def _repr_html_(self) -> str:
        parts = [f"<p>{escape(self.sentence)}</p>"]
        if self.rows:
            heads = "".join(f"<th>{head}</th>" for head in (*_HEADS, ""))
            parts.append(
                f"<table><thead><tr>{heads}</tr></thead><tbody>{''.join(map(self._html, self.rows))}</tbody></table>"
            )
        if self.samples:
            lines = escape("\n".join(self._sample_lines()))
            parts.append(f"<details><summary>Some late items</summary><pre>{lines}</pre></details>")
        return "".join(parts)

    def _html(self, row: LateRow) -> str:
        late_by, items, bar, lag, keeps = map(escape, self._cells(row))
        drawn = f'<div style="background:#c07a0c;height:0.9em;width:{len(bar) / 2}em"></div>'
        cells = (late_by, items, drawn, lag, keeps, "<b>advised</b>" if row.is_advised else "")
        return f"<tr>{''.join(f'<td>{cell}</td>' for cell in cells)}</tr>"


def percent(share: float) -> str:
    """Return a share such as "99.9 %". It is rounded down, so only all items are 100 %."""
    if share >= 1:
        return "100 %"
    digits = next((n for n in range(1, 9) if 1 - share >= 0.999999 * 10 ** -(n + 2)), 9)
    parts = min(floor(round(share * 10 ** (digits + 2), 6)), 10 ** (digits + 2) - 1)
    return f"{written(parts / 10**digits)} %"


def span(seconds: float) -> str:
    """Return a round length of time in words, such as "2 minutes"."""
    if seconds < 1:
        return f"{written(seconds * 1000)} ms"
    unit, length = next(each for each in _UNITS if seconds >= each[1])
    return f"{written(seconds / length)} {unit}{'' if seconds == length else 's'}"


def written(number: float) -> str:
    """Return a number as one would type it: 120, not 120.0."""
    return f"{number:.9f}".rstrip("0").rstrip(".")
