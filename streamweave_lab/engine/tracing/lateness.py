"""Which window a late item has missed, which move had closed that, and which results lack the item."""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from math import inf, nextafter
from operator import itemgetter
from typing import Literal

from streamweave_lab.engine.tracing.lineage import Lineage, Made
from streamweave_lab.engine.tracing.steps import Move, TraceRecording, TraceStep, WindowSpan, without_repeated_dates
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.helpers.showing import instant
from streamweave_lab.operators.exact_time import plus
from streamweave_lab.operators.windows.sizes import Session, Sliding, Tumbling


def record_late(lineage: Lineage, kind: Literal["late", "partly late"], made: Made, time: float) -> None:
    """Record the end of an item that has come too late for the node of `lineage`."""
    recording, name = lineage.recording, lineage.node.name
    text, move, span = f"{kind} at {name}", None, None
    if name in recording.rules and recording.frontiers[name]:
        size, key = recording.rules[name].size, lineage.key_of(made)
        is_session = isinstance(size, Session)
        start, end = _missed_window(size, time, is_partly=kind == "partly late")
        until = end if is_session else nextafter(time, inf)
        for step in made.parents:
            insort(recording.missed.setdefault((name, key), []), (step, time, until), key=itemgetter(1, 2))
        move = closing_move(recording, name, end) or recording.frontiers[name][-1][1]
        if is_session and kind == "partly late":
            text += ": it is in a session, but may also belong to one that had closed"
            move = None
        elif facts_of(lineage.node).lineage in ("windows", "joined windows"):
            window = "session" if is_session else "window"
            bounds = f"{instant(start)} to {instant(end)}"
            if kind == "late":
                text += f": its {window} {bounds} closed when {move}"
            else:
                text += f": it is only in its later windows; the first, {bounds}, closed when {move}"
            span = WindowSpan(start, end, key)
        else:
            text += f": items from before {instant(end)} were too late once {move}"
    for step in made.parents:
        recording.end(step, name, kind, without_repeated_dates(text), move, span)


def _missed_window(size: Tumbling | Sliding | Session, time: float, *, is_partly: bool) -> tuple[float, float]:
    """Return the bounds of an item's last window; of its first one if it is only partly late."""
    if isinstance(size, Session):
        return time, plus(time, size.gap)
    return next(size.each_window(time)) if is_partly and isinstance(size, Sliding) else size.bounds(time)


def closing_move(recording: TraceRecording, node: str, end: float) -> Move | None:
    """Return the first move after which a node's window with this end took no more items; None if there was none."""
    rule = recording.rules[node]
    time = plus(end, rule.allowed_lateness)
    if isinstance(rule.size, Session) and time < inf:  # sessions close only at multiples of their gap
        multiple, next_multiple = Tumbling(seconds=rule.size.gap).bounds(time)
        time = multiple if multiple == time else next_multiple
    return move_to(recording, node, time)


def move_to(recording: TraceRecording, node: str, time: float) -> Move | None:
    """Return the move with which the frontier of a node has reached a time; None if it has not."""
    frontiers = recording.frontiers[node]
    first = bisect_left(frontiers, time, key=itemgetter(0))
    return frontiers[first][1] if first < len(frontiers) else None


def too_late_for(recording: TraceRecording, result: TraceStep) -> list[TraceStep]:
    """Return the steps that belong in the result of a window by key and time, but came too late for it."""
    if result.span is None:
        return []
    start, end, key = result.span

    def repeats_it(later: TraceStep) -> bool:
        if later.node != result.node or later.span is None:
            return False
        return later.span.start <= start and end <= later.span.end and {*result.parents} <= {*later.parents}

    missed = recording.missed.get((result.node, key), [])
    late = missed[bisect_right(missed, start, key=itemgetter(2)) : bisect_left(missed, end, key=itemgetter(1))]
    # A partly late item is in time for its later windows, even if it comes after their first results.
    return [step for step, _, _ in late if not any(map(repeats_it, step.children))]
