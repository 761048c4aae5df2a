"""The answers of a trace: the way of one item to its ends, and the origin of one result.

Their attributes have the items themselves. Their text has only what the graph's `redact` allows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from streamweave_lab.engine.tracing.lateness import too_late_for
from streamweave_lab.engine.tracing.steps import Move, TraceRecording, TraceStep, without_repeated_dates
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import how_many, instant

_SHOWN = 10
"""The most items that a text lists."""
_SHOWN_AT_PORT = 3

_Line = tuple[str, str]
"""Our own words, in which dates may be shortened, and then a text with the user's data."""


class SourceItem(NamedTuple):
    """An item of a source, with its number in the order of arrival, and its event time in seconds if it has one."""

    n: int
    source: str
    item: Any
    time: float | None


@dataclass(frozen=True, repr=False)
class ItemWay:
    """The way of one item from its source to its ends. A notebook shows it as text."""

    n: int
    item: Any
    became: dict[str, list[Any]]
    """By port, such as "parse.out", in the order in which it got there: the items that were made of it."""
    results: dict[str, list[Any]]
    """By sink: the results that it is in."""
    ends: dict[str, str]
    """By node at which a branch of its way has ended: "sink", "dropped", "late", "partly late", "refused", "unused" or
    "unfinished". The text says why."""
    closed_by: SourceItem | None
    """If it was late: the item that had closed its window; None if no item did."""
    is_exact: bool
    """False if it has passed a node of your own that keeps something. It is then in at most these results."""
    is_cut_short: bool
    """Whether its way may have been another if the trace had not cut a source short."""
    text: str

    @property
    def ports(self) -> list[str]:
        """The ports that it has passed."""
        return list(self.became)

    @property
    def is_late(self) -> bool:
        """Whether it, or something that was made of it, came too late for a node, wholly or in part."""
        return not {"late", "partly late"}.isdisjoint(self.ends.values())

    def __repr__(self) -> str:
        return self.text


@dataclass(frozen=True, repr=False)
class ResultOrigin:
    """The items that made one result. A notebook shows it as text."""

    n: int
    sink: str
    result: Any
    items: list[Any]
    """The items of the sources that made it, in the order of their arrival."""
    numbers: list[int]
    """Their numbers, for `follow(n=…)`."""
    is_exact: bool
    """False if a node of your own has kept something on the way. It is then made of at most these items."""
    closed_by: SourceItem | None
    """The item that closed its window, or ended its wait in a join; None if no item did, as at the end of the input."""
    too_late: list[Any]
    """The items of the sources that belong in its windows, and are missing because they were late."""
    is_cut_short: bool
    """Whether the trace has closed one of its windows by cutting a source short, so that it may lack items."""
    text: str

    def __repr__(self) -> str:
        return self.text


def way_of(recording: TraceRecording, first: TraceStep) -> ItemWay:
    """Return the way of an item of a source."""
    steps = _reached([first], lambda step: step.children)
    certain = set(_reached([first], lambda step: (child for child in step.children if child.is_exact)))
    by_port = grouped((step.port, step) for step in steps if step.port)
    ends = grouped(((end.node, end.kind), end) for step in steps for end in step.ends)
    lines = [(f"Item {first.n} of {first.node}{_at(first)}", "" if first.port else f": {recording.shown(first)}")]
    width = max(map(len, by_port), default=0)
    for port, group in by_port.items():
        for step in group[:_SHOWN_AT_PORT]:
            label = port if step is group[0] else ""
            lines.append((f"  {label:{width}}  {_maybe(step, certain)}", recording.shown(step)))
        if len(group) > _SHOWN_AT_PORT:
            lines.append((f"  {'':{width}}  and {len(group) - _SHOWN_AT_PORT:,} more", ""))
    for end, *other_ends in ends.values():
        times = f" ({len(other_ends) + 1:,} times)" if other_ends else ""
        sentence = f"End: {_maybe(end.step, certain)}{end.text}{times}."
        lines.append(("", sentence) if end.kind == "refused" else (sentence, ""))
    move = next((end.closed_at for step in steps for end in step.ends if end.closed_at and end.closed_at.item), None)
    is_still_waiting = recording.is_cut and any(kind == "unused" for _, kind in ends)
    is_cut_short = is_still_waiting or any(step.is_cut for step in steps)
    lines += _closing_item(recording, move) + _doubts(recording, is_cut=is_cut_short)
    return ItemWay(
        n=first.n,
        item=first.item,
        became={port: [step.item for step in group] for port, group in by_port.items()},
        results={node: [end.step.item for end in group] for (node, kind), group in ends.items() if kind == "sink"},
        ends=dict(sorted(ends, key=lambda end: "late" in end[1])),  # being late says most about a node with several
        closed_by=_item_of(move),
        is_exact=all(step in certain for step in steps if step.port),
        is_cut_short=is_cut_short,
        text=_text(lines),
    )


def origin_of(recording: TraceRecording, n: int) -> ResultOrigin:
    """Return the origin of the result with this number."""
    result = recording.results[n - 1]
    steps = _reached([result.step], lambda step: step.parents)
    items = [step for step in steps if step.n]
    vague_nodes = list(dict.fromkeys(step.node for step in steps if not step.is_exact))
    held = [step for step in steps if step.span] or [step for step in steps if step.sent_at]
    window = held[-1] if held else None
    too_late = _too_late(recording, steps)

    lines = [(f"Result {n} at {result.node}: ", recording.shown(result.step))]
    if window is not None:
        lines += [(f"{sending_text(window)}.", ""), *_closing_item(recording, window.sent_at)]
    count = how_many(len(items), "item")
    if vague_nodes:
        count = f"at most {count}, because {' and '.join(vague_nodes)} may keep earlier ones"
    lines.append((f"It is made of {count}{':' if items else '.'}", ""))
    lines += _listed(recording, items, "items")
    if too_late:
        lines.append((f"It lacks {how_many(len(too_late), 'item')} that came too late:", ""))
        lines += _listed(recording, too_late, "too_late")
    lines += _doubts(recording, is_cut=result.step.is_cut)
    return ResultOrigin(
        n=n,
        sink=result.node,
        result=result.step.item,
        items=[step.item for step in items],
        numbers=[step.n for step in items],
        is_exact=not vague_nodes,
        closed_by=_item_of(window.sent_at if window else None),
        too_late=[step.item for step in too_late],
        is_cut_short=result.step.is_cut,
        text=_text(lines),
    )


def sending_text(step: TraceStep) -> str:
    """Return a sentence, without its full stop, on when the result of a window, or a step with `sent_at`, was sent."""
    what = "it" if step.span is None else f"the window {instant(step.span.start)} to {instant(step.span.end)}"
    when = f"when {step.sent_at}"
    if step.sent_at is None:
        when = f"as {'an early result' if step.is_early else 'a correction'} after item {step.arrival}"
    return without_repeated_dates(f"{step.node} sent {what} {when}")


def source_items_of(steps: Iterable[TraceStep]) -> list[TraceStep]:
    """Return the items of the sources that are certainly in these steps."""
    certain = _reached(steps, lambda step: step.parents if step.is_exact else ())
    return [step for step in certain if step.n]


def _too_late(recording: TraceRecording, steps: list[TraceStep]) -> list[TraceStep]:
    """Return the items of the sources that are missing in the windows among `steps`."""
    late = source_items_of(each for step in steps for each in too_late_for(recording, step))
    used = set(steps)
    return [step for step in late if step not in used]


def _reached(first: Iterable[TraceStep], neighbours: Callable[[TraceStep], Iterable[TraceStep]]) -> list[TraceStep]:
    """Return these steps and all that `neighbours` leads to, in the order in which they were recorded."""
    waiting = list(first)
    seen = set(waiting)
    while waiting:
        new = [step for step in neighbours(waiting.pop()) if step not in seen]
        seen.update(new)
        waiting += new
    return sorted(seen, key=lambda step: step.index)


def _listed(recording: TraceRecording, items: list[TraceStep], attribute: str) -> list[_Line]:
    lines = []
    for step in items[:_SHOWN]:
        source = f" of {step.node}" if recording.source_count > 1 else ""
        lines.append((f"  item {step.n}{source}{_at(step)}: ", recording.shown(step)))
    if len(items) > _SHOWN:
        lines.append((f"  and {len(items) - _SHOWN:,} more; .{attribute} has all", ""))
    return lines


def _closing_item(recording: TraceRecording, move: Move | None) -> list[_Line]:
    if move is None or move.item is None or not move.item.n:
        return []
    as_read = recording.items[move.item.n - 1]  # a SetTime has it in a later form
    return [(f"Item {as_read.n} is ", recording.shown(as_read))]


def _doubts(recording: TraceRecording, *, is_cut: bool) -> list[_Line]:
    """Return the line that says why an answer may not be that of a run, if there is a reason."""
    if is_cut:
        return [("The trace was cut short, so a whole run may give another result.", "")]
    if recording.has_given_inputs:
        return [("This holds for the items of inputs=; among others, a run may give another result.", "")]
    return []


def _text(lines: list[_Line]) -> str:
    beginnings = without_repeated_dates("\n".join(own for own, _ in lines)).split("\n")
    return "\n".join(own + data for own, (_, data) in zip(beginnings, lines, strict=True))


def _at(step: TraceStep) -> str:
    return "" if step.time is None else f", time {instant(step.time)}"


def _maybe(step: TraceStep, certain: set[TraceStep]) -> str:
    return "" if step in certain else "maybe: "


def _item_of(move: Move | None) -> SourceItem | None:
    if move is None or move.item is None:
        return None
    return SourceItem(move.item.n, move.item.node, move.item.item, move.item.time)
