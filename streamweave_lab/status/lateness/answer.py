"""Lateness: the result of `run.lateness()`, and how it prints in a terminal and a notebook.

An item is late if it arrives after its time window has closed. The `lag=` of a source says how many seconds windows
wait for such items: more lag keeps more items, and delays the results. A `Lateness` has the advised lag, and a
histogram of what other lags would keep. Only round lags, such as 30 seconds or 2 minutes, are considered.
"""

from __future__ import annotations

from dataclasses import dataclass
from html import escape
from math import ceil, floor

from streamweave_lab.helpers.platforms.hosts import styled
from streamweave_lab.helpers.showing import instant, printable, printable_line
from streamweave_lab.status.lateness.figures import LateItem

_UNITS = (("year", 365 * 86_400), ("day", 86_400), ("hour", 3600), ("minute", 60), ("second", 1))
_MAX_BARS = 8
"""Into how many bars the histogram is merged. The advised lag may split one of them."""
_BAR_WIDTH = 20
"""The width of the longest bar, in characters."""
_HEADINGS = ("late by under", "items", "", "lag", "would keep")
_ALIGNMENTS = (">", ">", "<", ">", ">")
"""The format specifier for each of these columns."""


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
    """Its items came late by less than this, such as "2 minutes"."""
    items: int
    lag: str
    """The lag that would keep them, in seconds."""
    keeps: str
    """The share of all items that this lag would keep, such as "99.9 %"."""
    is_advised: bool


@dataclass(frozen=True, repr=False)
class Lateness:
    """How late the items of a node came since the run began or resumed, and which `lag` would keep them.

    The advised `lag` is the smallest round one that keeps 99.9 % of the items; if the present one does, the smallest
    that keeps all. It does not wait for outliers. Without late items it is the present lag. After
    `run.tune(source, lag=…)` the advice ignores earlier late items that the new lag would have kept.

    `run.lateness()`, `run.explain()` and the console's **Late?** button give the same advice, which also covers partly
    late items. All three work while the graph runs, on workers, and with `sw.attach`. To apply the advice, press its
    button in the console, or call `run.try_advice`, which also measures the effect.

    A new run on the same items keeps at least the advised share. For sessions, on workers, and behind nodes that hold
    items back, a smaller lag may be enough. With several sources, each is raised by what its own late items need;
    sources whose items cannot be told apart, as behind a join, are raised alike. Where streams meet, it depends on
    timing which items are late, so the sentence says "about".

    Shards that read a folder may keep some items that one loop finds late. The bars then have only as many as were
    late, and each share is what that lag keeps on one loop, which is the least that it keeps on shards.
    """

    node: str
    sentence: str
    """The advice in words."""
    lag: float
    """The advised lag in seconds. With several sources it is the greatest of `lags`."""
    share: float
    """The share of the items that it would keep: 0 to 1."""
    delay: float
    """How many seconds later results would come with it."""
    lags: dict[str, float]
    """The advised lag of each source before the node. One that has sent no late items keeps its lag."""
    items: int
    """How many items came, late or not."""
    late: int
    """How many of the items came too late for some or all of their results."""
    now: LagChoice
    """The present lag, and what it has kept. After a change of the lag: what it would have kept."""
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
            object.__setattr__(self, "rows", self._merge_into_rows())  # the dataclass is frozen

    def lag_for(self, share: float) -> float:
        """Return the smallest round lag, from the present one on, that keeps this share of the items, such as 0.99.

        Raises: ValueError if the share is not between 0 and 1, or no lag reaches it.
        """
        if not 0 <= share <= 1:
            raise ValueError(f"a share is between 0 and 1, such as 0.99 for 99 %, not {share!r}")
        all_choices = (self.now, *self.choices)
        if (choice := next((each for each in all_choices if each.share >= share), None)) is None:
            best_share = percent_text(max(each.share for each in all_choices))
            raise ValueError(f"no lag keeps more than {best_share} of the items of {self.node}: {self.sentence}")
        return choice.lag

    def _merge_into_rows(self) -> tuple[LateRow, ...]:
        """Merge neighbouring choices into a few bars, of which one ends at the advised lag."""
        choices = self.choices
        rows: list[LateRow] = []
        items = 0
        choices_per_bar = ceil(len(choices) / _MAX_BARS)
        for index, each in enumerate(choices):
            items += each.items
            # No bar is advised if the advice is to keep the present lag.
            is_advised = each.delay == self.delay and self.share > self.now.share
            choices_after = len(choices) - 1 - index  # counted from the end, so that the last choice ends a bar
            if is_advised or choices_after % choices_per_bar == 0:
                rows.append(
                    LateRow(
                        duration_text(each.delay), items, number_text(each.lag), percent_text(each.share), is_advised
                    )
                )
                items = 0
        return tuple(rows)

    def _cells(self, row: LateRow) -> tuple[str, ...]:
        bar = "█" * ceil(_BAR_WIDTH * row.items / max(each.items for each in self.rows))
        return row.late_by, f"{row.items:,}", bar, row.lag, row.keeps

    def _sample_lines(self) -> list[str]:
        return [f"{printable_line(each.item)}  (event time {instant(each.time)})" for each in self.samples]

    def __str__(self) -> str:
        lines = [self.sentence]
        if self.rows:
            table = [_HEADINGS, *map(self._cells, self.rows)]
            widths = [max(map(len, column)) for column in zip(*table, strict=True)]
            advised_flags = [False, *(row.is_advised for row in self.rows)]  # the first is for the headings
            for cells, is_advised in zip(table, advised_flags, strict=True):
                padded = (f"{cell:{side}{width}}" for cell, side, width in zip(cells, _ALIGNMENTS, widths, strict=True))
                lines.append(f"  {'  '.join(padded)}{'  <- advised' if is_advised else ''}")
        if self.samples:
            lines += ["some late items:", *(f"  {line}" for line in self._sample_lines())]
        return printable("\n".join(lines))

    __repr__ = __str__

    @styled
    def _repr_html_(self) -> str:
        parts = [f"<p>{escape(self.sentence)}</p>"]
        if self.rows:
            heads = "".join(f"<th>{head}</th>" for head in (*_HEADINGS, ""))
            body = "".join(map(self._row_html, self.rows))
            parts.append(f"<table><thead><tr>{heads}</tr></thead><tbody>{body}</tbody></table>")
        if self.samples:
            lines = escape("\n".join(self._sample_lines()))
            parts.append(f"<details><summary>Some late items</summary><pre>{lines}</pre></details>")
        return "".join(parts)

    def _row_html(self, row: LateRow) -> str:
        late_by, items, bar, lag, keeps = map(escape, self._cells(row))
        bar_html = f'<div style="background:#c07a0c;height:0.9em;width:{len(bar) / 2}em"></div>'
        cells = (late_by, items, bar_html, lag, keeps, "<b>advised</b>" if row.is_advised else "")
        return f"<tr>{''.join(f'<td>{cell}</td>' for cell in cells)}</tr>"


def percent_text(share: float) -> str:
    """Return a share such as "99.9 %". It is rounded down, so only all items are 100 %."""
    if share >= 1:
        return "100 %"
    # Use 1 to 9 decimals: enough to show the gap to 100 %. The factor allows for the rounding error of floats.
    gap = 1 - share
    decimals = next((n for n in range(1, 9) if gap >= 0.999999 * 10 ** -(n + 2)), 9)
    scale = 10 ** (decimals + 2)  # 100 %, in units of the last decimal
    units = min(floor(round(share * scale, 6)), scale - 1)
    return f"{number_text(units / 10**decimals)} %"


def duration_text(seconds: float) -> str:
    """Return a round length of time in words, such as "2 minutes"."""
    if seconds < 1:
        return f"{number_text(seconds * 1000)} ms"
    unit, length = next((unit, length) for unit, length in _UNITS if seconds >= length)
    return f"{number_text(seconds / length)} {unit}{'' if seconds == length else 's'}"


def number_text(number: float) -> str:
    """Return a number as one would type it: 120, not 120.0."""
    return f"{number:.9f}".rstrip("0").rstrip(".")
