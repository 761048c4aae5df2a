"""A trace records the steps of items, their ends, and the moves of watermarks.

A *step* is one item at one output port. Its `parents` are the steps of which its node has made it, so all steps form a
graph without cycles, which begins with the items of the sources. These are numbered from 1 in the order of their
*arrival*, and that number is also the clock of a trace. Event times are seconds.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.tracing.copies import copy_of_item
from streamweave_lab.helpers.showing import instant, printable_line
from streamweave_lab.operators.windows.late_rule import LateRule
from streamweave_lab.status.lateness.answer import duration_text, number_text

MOST_STEPS = 300_000
MOST_LINKS = 3_000_000
"""A link leads from a step to one of its parents. An item of 60 sliding windows needs 60."""
_DATED_TIME = re.compile(r"(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) UTC")


class TraceFull(BaseException):
    """A trace has passed one of its limits. This is no Exception, so that no node takes it for its own failure."""


class WindowSpan(NamedTuple):
    """A window of event time, from `start` to before `end`, and a key in it."""

    start: float
    end: float
    key: Any = None


@dataclass(frozen=True, slots=True)
class Move:
    """Something that happened at a source, and let event time advance."""

    kind: Literal["item", "no item", "idle", "end", "cut"]
    """It is "cut" if the trace has ended a source that had more."""
    source: str
    arrival: int
    """How many items had arrived by then."""
    watermark: float
    item: TraceStep | None = None
    lag: float = 0.0

    @property
    def lag_text(self) -> str:
        """The lag of the source, in words."""
        return duration_text(self.lag) if self.lag >= 60 else f"{number_text(self.lag)} s"

    def __str__(self) -> str:
        """Return a clause for "… when"."""
        moved = f"the watermark of {self.source} to {instant(self.watermark)}"
        if self.item is not None and self.item.time is not None:
            return f"item {self.item.n} (time {instant(self.item.time)}, lag {self.lag_text}) moved {moved}"
        return {
            "idle": f"{self.source} fell idle",
            "end": f"{self.source} ended",
            "cut": f"the trace cut {self.source} short",
        }.get(self.kind, f"time without items moved {moved}")


@dataclass(eq=False, slots=True)
class TraceStep:
    """An item as it left a node. With neither `port` nor `n`, it stands for what a node remembers of its parents."""

    node: str
    port: str
    """Such as "parse.out"; "" for an item that its source has refused."""
    item: Any
    time: float | None
    parents: tuple[TraceStep, ...]
    is_exact: bool = True
    """False if the node has made the item of at most these parents."""
    n: int = 0
    """The number of a source's item; 0 for other steps."""
    span: WindowSpan | None = None
    """The window of which this is a result."""
    sent_at: Move | None = None
    """The move that made the node send it; None if an item or the clock did."""
    is_early: bool = False
    """Whether the frontier of its node had not yet reached the end of its window."""
    is_cut: bool = False
    """Whether it, or a step of which it is made, was sent because the trace has cut a source short."""
    index: int = 0
    """Its place in `TraceRecording.steps`."""
    arrival: int = 0
    """How many items had arrived when it was sent."""
    children: list[TraceStep] = field(default_factory=list, repr=False)
    ends: list[StepEnd] = field(default_factory=list, repr=False)

    @property
    def place(self) -> str:
        """The port for which the graph's `redact` is asked about the item."""
        return self.port or f"{self.node}.out"


@dataclass(eq=False, frozen=True, slots=True)
class StepEnd:
    """Where and why a step went no further, or left the ordinary way."""

    step: TraceStep
    node: str
    kind: Literal["sink", "dropped", "late", "partly late", "refused", "unused", "unfinished"]
    text: str
    """A clause that may be shown, such as "valid filtered it out"."""
    arrival: int
    closed_at: Move | None = None
    """Of a late item: the move from which on it was late."""
    span: WindowSpan | None = None
    """Of a late item: the window that it has missed."""


@dataclass
class TraceRecording:
    """All that one trace has seen."""

    name: str
    texts: ItemTexts
    """Writes items and errors as the graph's `redact` allows, and without secrets."""
    steps: list[TraceStep] = field(default_factory=list)
    """Each comes after its parents."""
    items: list[TraceStep] = field(default_factory=list)
    """The items of the sources, in the order of their arrival."""
    results: list[StepEnd] = field(default_factory=list)
    """The arrivals at sinks. They are numbered from 1 too."""
    sinks: list[str] = field(default_factory=list)
    watermarks: dict[str, list[Move]] = field(default_factory=dict)
    """By source or SetTime: the moves with which its watermark rose."""
    source_count: int = 0
    new_times: dict[TraceStep, float] = field(default_factory=dict)
    """By item of a source: the last event time that a SetTime has given to it, or to what was made of it."""
    frontiers: dict[str, list[tuple[float, Move]]] = field(default_factory=dict)
    """By node: each value of its frontier, with the move that led to it."""
    rules: dict[str, LateRule] = field(default_factory=dict)
    """By node at which items can be late: when its windows close."""
    notes: list[str] = field(default_factory=list)
    """Sentences without which the trace would mislead, such as that it was cut short."""
    failure: str | None = None
    is_cut: bool = False
    """Whether a source had more items, or may get more."""
    has_given_inputs: bool = False
    """Whether `inputs=` stood in for a source. A run may then have other items before and between these."""
    missed: dict[tuple[str, Any], list[tuple[TraceStep, float, float]]] = field(default_factory=dict)
    """By node and key: each late step, and the stretch of event time that it covers, sorted by time."""
    _links: int = 0

    def add(self, step: TraceStep) -> TraceStep:
        """Record a step, with a copy of its item, because a later node may change that. Raises: TraceFull."""
        if len(self.steps) >= MOST_STEPS:
            raise TraceFull(f"{step.node} takes it past {MOST_STEPS:,} steps (items at ports)")
        step.item = copy_of_item(step.item)
        step.is_cut = step.sent_at is not None and step.sent_at.kind == "cut"
        if step.span is not None:
            frontiers = self.frontiers[step.node]
            step.is_early = not frontiers or frontiers[-1][0] < step.span.end
        step.index = len(self.steps)
        step.arrival = step.n or len(self.items)
        self.steps.append(step)
        for parent in step.parents:
            parent.children.append(step)
            step.is_cut |= parent.is_cut
        return step

    def count_links(self, node: str, count: int) -> None:
        """Note that a result of `node` has so many parents. Raises: TraceFull."""
        self._links += count
        if self._links > MOST_LINKS:
            raise TraceFull(f"{node} takes it past {MOST_LINKS:,} links from a result to one of its items")

    def end(
        self,
        step: TraceStep,
        node: str,
        kind: Any,
        text: str,
        closed_at: Move | None = None,
        span: WindowSpan | None = None,
    ) -> StepEnd:
        """Record an end of a step."""
        end = StepEnd(step, node, kind, text, len(self.items), closed_at, span)
        step.ends.append(end)
        return end

    def shown(self, step: TraceStep) -> str:
        """Return the text of a step's item that may be shown, in one line."""
        return printable_line(self.texts.item(step.place, step.item))


def without_repeated_dates(text: str) -> str:
    """Return a text in which each time that is on the same day as the one before it has only its clock time."""
    day = ""

    def shortened(time: re.Match[str]) -> str:
        nonlocal day
        day_before, day = day, time[1]
        return time[2] if day == day_before else time[0]

    return _DATED_TIME.sub(shortened, text) if " UTC" in text else text
