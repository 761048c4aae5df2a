"""Turn a trace into a Scene: what its picture shows, and the steps through which the browser walks after a click.

x is the *tick*: n for all that the arrival of item n has caused, and one more for what the end of the input has. y is
the event time in seconds. Marks without one lie in *lanes* below the others, one for each source and sink.

All texts about items are those of the TraceRecording, so they obey `redact`. The browser gets tuples as lists, which
`frontend/src/trace/scene.ts` reads in the same order.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cache
from math import inf, isfinite
from typing import Any, NamedTuple

from streamweave_lab.engine.tracing.answers import sending_text
from streamweave_lab.engine.tracing.lateness import closing_move, move_to, too_late_for
from streamweave_lab.engine.tracing.steps import Move, StepEnd, TraceRecording, TraceStep, WindowSpan
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.helpers.showing import DATES_BEGIN, DATES_END, instant
from streamweave_lab.jupyter.charts.canvas import GREY
from streamweave_lab.jupyter.trace.labels import label_of, texts_of_steps
from streamweave_lab.operators.windows.sizes import Session, Sliding

AFTER = 0.4
"""A result or a watermark is drawn this many ticks to the right of the item that has caused it."""
_BLUE, _ORANGE, _GREEN, _RED = "#2f8fdd", "#f28e2b", "#3aa655", "#e15759"
_PURPLE, _CYAN, _PINK, _YELLOW = "#9a77d1", "#17b0c4", "#e377c2", "#c9a400"
_OF_SOURCES, _OVERLAPPING = (_BLUE, _PURPLE, _CYAN), (_PURPLE, _YELLOW, _CYAN, _PINK)
_CIRCLE, _DIAMOND = "M-4.5 0a4.5 4.5 0 1 0 9 0a4.5 4.5 0 1 0-9 0", "M0-7 5 0 0 7-5 0z"


class LegendMark(NamedTuple):
    """A kind of mark, as the legend has it."""

    name: str
    colour: str
    marker: str
    """Bokeh's name for its shape."""
    path: str
    """The same shape in SVG."""
    is_filled: bool = True


_SOURCE_SHAPES = (("circle", _CIRCLE), ("square", "M-4-4h8v8h-8z"), ("hex", "M-5 0l2.5-4.3h5L5 0 2.5 4.3h-5z"))
_LOOKS = {
    "refused": LegendMark("refused", _RED, "square_x", "M-5-5H5V5H-5zL5 5M5-5-5 5", is_filled=False),
    "late": LegendMark("late", _RED, "triangle", "M0-7 6 4H-6z"),
    "partly late": LegendMark("partly late", _ORANGE, "inverted_triangle", "M0 7 6-4H-6z"),
    "dropped": LegendMark("left out", GREY, "x", "M-4-4 4 4M4-4-4 4", is_filled=False),
    "unused": LegendMark("in no result", GREY, "circle", _CIRCLE, is_filled=False),
    "result": LegendMark("result", _GREEN, "diamond", _DIAMOND),
    "cut": LegendMark("result closed by the cut", _GREEN, "diamond", _DIAMOND, is_filled=False),
}
_FATES = ("refused", "late", "partly late", "sink", "dropped", "unused", "unfinished")
"""An item with several ends is marked by the first of these."""
_ENDINGS = ("end", "cut")


class Mark(NamedTuple):
    """An item of a source, or a result at a sink."""

    n: int
    is_result: bool
    step: int
    tick: int
    y: float | None
    """None until `arrange` has put it into its lane."""
    node: str
    label: str
    look: int
    since: int
    """The tick from which on it has this look. Before, an item has that of its source."""


@dataclass
class Band:
    """A window, with all keys that share its bounds."""

    node: str
    start: float
    end: float
    session_key: int | None
    colour: str
    opacity: float
    opened: int
    due: int
    """The tick at which its result was due. It is before `closed` if lateness is allowed."""
    closed: int
    is_cut: bool
    steps: list[tuple[int, int]] = field(default_factory=list)
    """Its results and the steps that were late for it, each with the number of its key."""


class Scene:
    """The picture of one trace. The browser gets all public attributes."""

    def __init__(self, recording: TraceRecording, summary: str) -> None:
        self._recording = recording
        self.heading = summary.partition("\n")[0]
        self.has_failed = recording.failure is not None
        self.notes = list(recording.notes)
        self.last = len(recording.items) + 1
        self.ending = "cut" if recording.is_cut else "end"
        if self.has_failed:
            self.notes.insert(0, f"It ends early, because {recording.failure}.")
            self.ending = "failure"
        self._ticks = self._ticks_of_steps()
        self._shown = texts_of_steps(recording)
        self.sources = list(dict.fromkeys(step.node for step in recording.items))
        self.looks = [self._look_of_source(source) for source in self.sources] + list(_LOOKS.values())
        self.marks = self._items() + self._results()
        self.keys: list[str] = []
        self.bands = self._bands()
        moves = {source: moves for source, moves in recording.watermarks.items() if moves}
        self.stairs = {source: self._stairs(source, its) for source, its in moves.items()}
        """By source: each tick at which its watermark rose, with the time and its text. None is the end of time."""
        self.lags = {source: its[-1].lag_text for source, its in moves.items()}
        self.is_cut = recording.is_cut
        self.has_given_inputs = recording.has_given_inputs
        self.has_several_sources = recording.source_count > 1
        if len(lags := set(self.lags.values())) == 1:
            self.heading += f" Lag {lags.pop()}."
        self._add_steps()

    def _ticks_of_steps(self) -> list[int]:
        ticks, has_ended = [], False
        for step in self._recording.steps:
            has_ended = has_ended or (step.sent_at is not None and self._tick(step.sent_at) == self.last)
            ticks.append(self.last if has_ended else step.arrival)
        return ticks

    def _tick(self, move: Move | None) -> int:
        """Return the tick of a move. None stands for one that has not come; after a failure it never does."""
        if move is None:
            return self.last + 1 if self.has_failed else self.last
        is_after_all_items = move.kind in _ENDINGS and move.arrival == self.last - 1
        return self.last if is_after_all_items else move.arrival

    def _tick_of_end(self, end: StepEnd) -> int:
        if end.kind in ("unused", "unfinished"):
            return self.last
        own = self._ticks[end.step.index]
        return own if end.kind == "dropped" else max(own, end.arrival)  # drops are noted only when the trace ends

    def _look_of_source(self, source: str) -> LegendMark:
        place = self.sources.index(source)
        name = f"item of {source}" if len(self.sources) > 1 else "item"
        return LegendMark(name, _OF_SOURCES[place % len(_OF_SOURCES)], *_SOURCE_SHAPES[place % len(_SOURCE_SHAPES)])

    def _items(self) -> list[Mark]:
        fates: dict[TraceStep, tuple[int, int]] = {}  # the place in _FATES of the end that says most, and its tick
        in_a_result, no_end = (_FATES.index("sink"), 0), (_FATES.index("unfinished"), self.last)
        for step in reversed(self._recording.steps):
            # The trouble of what is only maybe made of a step is not shown as its own.
            found = [fates[child] if child.is_exact else max(fates[child], in_a_result) for child in step.children]
            found += [(_FATES.index(end.kind), self._tick_of_end(end)) for end in step.ends]
            fates[step] = min(found, default=no_end)
        marks = []
        for step in self._recording.items:
            place, since = fates[step]
            look = _LOOKS.get(_FATES[place].replace("unfinished", "unused"))
            label = label_of(self._shown[step.index])
            number = self.looks.index(look) if look else self.sources.index(step.node)
            time = self._recording.new_times.get(step, step.time)
            marks.append(Mark(step.n, False, step.index, step.n, time, step.node, label, number, since))
        return marks

    def _results(self) -> list[Mark]:
        # What leaves by the port `late` or `error` is an item, which has its mark already.
        numbered = enumerate(self._recording.results, 1)
        results = {n: end for n, end in numbered if not end.step.port.endswith((".late", ".error"))}
        has_several_sinks = len({end.node for end in results.values()}) > 1
        marks = []
        for n, end in results.items():
            window = step = end.step
            while window.span is None and len(window.parents) == 1 and window.parents[0].time == step.time:
                (window,) = window.parents
            y = (window.span.start + window.span.end) / 2 if window.span else step.time
            look = self.looks.index(_LOOKS["cut" if step.is_cut else "result"])
            tick = self._tick_of_end(end)
            may_overlap = window.span and isinstance(self._recording.rules[window.node].size, Sliding | Session)
            label = label_of(self._shown[step.index], window.span if may_overlap else None)
            if has_several_sinks:
                label = f"{end.node}: {label}"
            marks.append(Mark(n, True, step.index, tick, y, end.node, label, look, tick))
        return marks

    def _bands(self) -> list[Band]:
        recording = self._recording
        bands: dict[tuple[Any, ...], Band] = {}
        key_numbers: dict[Any, int] = {}

        def add(node: str, span: WindowSpan, step: TraceStep, first_tick: int) -> None:
            key = key_numbers.setdefault(span.key, len(key_numbers))
            if key == len(self.keys):
                self.keys.append(self._key_text(node, span.key))
            rule = recording.rules[node]
            window = node, span.start, span.end, key if isinstance(rule.size, Session) else None
            if window not in bands:
                move = closing_move(recording, node, span.end)
                is_cut = move.kind == "cut" if move else recording.is_cut
                closed = self._tick(move)
                due = self._tick(move_to(recording, node, span.end)) if rule.allowed_lateness else closed
                bands[window] = Band(*window, *_paint(rule.size, span, key), closed, due, closed, is_cut)
            bands[window].opened = min(bands[window].opened, first_tick)
            bands[window].steps.append((step.index, key))

        for step in recording.steps:
            if step.span:
                add(step.node, step.span, step, min(self._ticks[each.index] for each in (step, *step.parents)))
            for end in step.ends:
                if end.span:
                    add(end.node, end.span, step, self.last)
        return list(bands.values())

    def _key_text(self, node: str, key: Any) -> str:
        texts = self._recording.texts
        if key is None or type(key) is object:  # the node has no keys, or could not read this one
            return ""
        return texts.item(f"{node}.out", key, 24) if texts.redact is show_item else f"key {len(self.keys) + 1}"

    def _stairs(self, source: str, moves: list[Move]) -> list[tuple[int, float | None, str]]:
        rises = [move for move in moves if move.kind not in _ENDINGS and isfinite(move.watermark)]
        causes = [*moves, *(move for entries in self._recording.frontiers.values() for _, move in entries)]
        ends = (self._tick(move) for move in causes if move.source == source and move.kind in _ENDINGS)
        ending = min(ends, default=self._tick(None)), None, instant(inf)
        return [*((move.arrival, move.watermark, instant(move.watermark)) for move in rises), ending]

    def _add_steps(self) -> None:
        """Add what the browser needs for the answers of `follow` and `why`. A text is sent as its place in `texts`."""
        recording = self._recording
        self.texts: list[str] = []

        @cache
        def text(words: str) -> int:
            self.texts.append(words)
            return len(self.texts) - 1

        def closer(move: Move | None) -> int:
            return move.item.n if move and move.item else 0

        self.steps: list[tuple[Any, ...]] = []
        self.ends: list[tuple[Any, ...]] = []
        self.held: dict[int, tuple[bool, str, int, list[int]]] = {}
        """By step that was held back: whether by a window, when it was sent, the closing item, and the late steps."""
        for step, shown in zip(recording.steps, self._shown, strict=True):
            time = instant(step.time) if step.n and step.time is not None else ""
            words = map(text, (step.node, step.port, shown, time))
            parents = [step.index - parent.index for parent in step.parents]
            self.steps.append((*words, step.n, int(step.is_exact), int(step.is_cut), parents))
            for end in step.ends:
                words = map(text, (end.node, end.kind, end.text))
                self.ends.append((step.index, *words, self._tick_of_end(end), closer(end.closed_at)))
            if step.span or step.sent_at:
                late = [each.index for each in too_late_for(recording, step)]
                self.held[step.index] = bool(step.span), sending_text(step), closer(step.sent_at), late


def _paint(size: object, span: WindowSpan, key: int) -> tuple[str, float]:
    """Return the colour and the opacity of a window. A few that overlap differ in colour; many are paler."""
    if isinstance(size, Session):
        return _OVERLAPPING[key % len(_OVERLAPPING)], 0.11
    if not isinstance(size, Sliding):
        return _BLUE, 0.11
    if size.seconds > len(_OVERLAPPING) * size.every:
        return _BLUE, round(0.25 * size.every / size.seconds, 3)
    return _OVERLAPPING[round(span.start / size.every) % len(_OVERLAPPING)], 0.11


class Axes(NamedTuple):
    """The ranges that scenes side by side share."""

    x: tuple[float, float]
    y: tuple[float, float]
    scale: str
    """ "dates", "seconds", or "" if nothing has an event time."""
    lanes: dict[str, float]


def arrange(scenes: list[Scene]) -> Axes:
    """Return axes that have room for all scenes, and put the marks without a time into their lanes."""
    marks = [mark for scene in scenes for mark in scene.marks]
    times = [mark.y for mark in marks if mark.y is not None and isfinite(mark.y)]
    times += [bound for scene in scenes for band in scene.bands for bound in (band.start, band.end) if isfinite(bound)]
    times += [y for scene in scenes for stairs in scene.stairs.values() for _, y, _ in stairs if y is not None]
    low, high = min(times, default=0.0), max(times, default=0.0)
    scale = "dates" if low > DATES_BEGIN and high < DATES_END else "seconds"
    margin = (high - low) * 0.07 or 1.0
    names = dict.fromkeys(mark.node for mark in marks if not _has_time(mark))
    lanes = {name: low - 2 * margin * place for place, name in enumerate(names, 1)}
    for scene in scenes:
        scene.marks = [mark if _has_time(mark) else mark._replace(y=lanes[mark.node]) for mark in scene.marks]
    last = max(scene.last for scene in scenes)
    y = min(lanes.values(), default=low) - margin, high + margin if times else -margin
    x = 0.3 - last * 0.01, last * 1.02 + 0.7 + min(last * 0.12, 2)  # with room for the labels of the last results
    return Axes(x, y, scale if times else "", lanes)


def _has_time(mark: Mark) -> bool:
    return mark.y is not None and isfinite(mark.y)
