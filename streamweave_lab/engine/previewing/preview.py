"""The steps of a preview: copy from the run, try both versions in a thread, compare them, and say what happened.

Only the copying is done on the run's loop. The rest runs users' functions, which may never return.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, wait
from contextlib import suppress
from copy import copy as shallow_copy
from functools import partial
from math import inf
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.interfaces import NO_ITEM
from streamweave_lab.engine.core.snapshots.marks.code_marks import code_at_the_start
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.previewing.answer import SHOWN_ROWS, Preview, RowText, RowTexts, SinkPreview
from streamweave_lab.engine.previewing.change import GraphVersion, ProposedChange, change_of, first_states
from streamweave_lab.engine.previewing.copying import RunCopy
from streamweave_lab.engine.previewing.differences import Sent, changes_each_item, compare, differing_nodes
from streamweave_lab.engine.previewing.trial import PreviewTrial, TrialSide, stops_of
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.engine.tracing.copies import is_sink
from streamweave_lab.graph.facts import facts_of, has_own_code
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms import refuse_in_browser
from streamweave_lab.helpers.showing import duration, how_many, printable_line, some_of
from streamweave_lab.helpers.threads import in_thread

_LEAST_SECONDS = 1.0
"""The versions get at least so long, however short the timeout is."""
_SHARE_FOR_ITEMS = 0.6
"""They get items for this share of their time. The rest is for the last items, and for closing windows."""
_GRACE_SECONDS = 0.5
"""A trial that was called off gets so long to end by itself, and to close its nodes."""
_POLL_SECONDS = 0.002
_LONGEST_ROW = 200
_WHICH = ("without the change", "with the change")


class _CalledOff(KeyboardInterrupt):
    """Ends a function that the preview waits for no longer. Neither `except Exception` nor supervision catches it."""


async def preview(
    run: Execution, given: Mapping[str, Any] | Config | Graph, items: int, seconds: float, *, calls: bool
) -> Preview:
    """Do what `LocalRun.preview` says, on the run's loop."""
    if calls:
        refuse_in_browser("a preview with calls=True", "threads", "leave calls= out")
    began = run.core.clock.now()
    change = change_of(GraphVersion(run.graph, run.config), given, code_at_the_start(run.core))
    versions = change.old, change.new
    stops = [stops_of(version.graph, calls=calls) for version in versions]
    needless = stops[0].keys() & stops[1].keys()
    steps = [each.name for each in run.graph if each.inputs and not is_sink(each) and each.name not in needless]
    copy = RunCopy(run, items, steps)
    await copy.take(seconds / 2)
    old, new = (TrialSide(version, each, run.core) for version, each in zip(versions, stops, strict=True))
    report = _Report(run, change, copy, (old, new))
    if not copy.has_state:
        return report.without_trial()
    left = max(_LEAST_SECONDS, seconds - (run.core.clock.now() - began))
    trial = PreviewTrial((old, new), copy.tape, copy.began_at, SYSTEM_CLOCK.now() + _SHARE_FOR_ITEMS * left)
    await _try(trial, lambda: trial.run(first_states(change, copy.snapshots, copy.notes)), left, report)
    answer = in_thread(partial(report.of, trial), "streamweave preview")
    await _is_done_within(answer, inf)
    return answer.result()


async def _try(trial: PreviewTrial, work: Callable[[], None], seconds: float, report: _Report) -> None:
    """Do the work of the trial in a thread. End it after `seconds`, or when the caller gives up."""
    lock, working = threading.Lock(), list[int]()

    def work_here() -> None:
        try:
            working.append(threading.get_ident())
            work()
        finally:
            with lock:  # the id of a thread that has ended may be given to another
                working.clear()

    def interrupt_if_stuck() -> None:
        wait([outcome], _GRACE_SECONDS)
        with lock:
            for thread in working:
                _interrupt(thread)

    outcome = in_thread(work_here, "streamweave preview")
    try:
        if await _is_done_within(outcome, seconds):
            outcome.result()
        else:
            report.note_time_limit(seconds)
    finally:
        if not outcome.done():
            trial.is_called_off = True
            in_thread(interrupt_if_stuck, "streamweave preview")


async def _is_done_within(outcome: Future[Any], seconds: float) -> bool:
    """Wait for a thread, for at most so many real seconds."""
    deadline, is_virtual = SYSTEM_CLOCK.now() + seconds, isinstance(asyncio.get_running_loop(), VirtualLoop)
    while not outcome.done() and SYSTEM_CLOCK.now() < deadline:
        if is_virtual:  # else hours of the run would pass meanwhile
            wait([outcome], _POLL_SECONDS)
        await asyncio.sleep(_POLL_SECONDS)
    return outcome.done()


def _interrupt(thread: int) -> None:
    """Raise in another thread, as soon as it runs Python code. A call that blocks in C goes on until it returns."""
    with suppress(ImportError, AttributeError):  # only CPython can
        import ctypes

        ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(_CalledOff))


class _Report:
    """Makes the answer. Every text passes the graphs' `redact`, and has the secrets of both versions masked."""

    def __init__(
        self, run: Execution, change: ProposedChange, copy: RunCopy, sides: tuple[TrialSide, TrialSide]
    ) -> None:
        self._change, self._copy, self._sides = change, copy, sides
        secrets = shallow_copy(run.secrets)
        secrets.learn(change.new.config, change.new.graph)
        redact = run.graph.redact if change.new.graph.redact is show_item else change.new.graph.redact
        self._texts = ItemTexts(redact, secrets)
        self._time_limit = ""

    def note_time_limit(self, seconds: float) -> None:
        """Note that the trial has not ended in time, and at which node it is."""
        self._time_limit = f"the two versions have reached their time limit of {duration(round(seconds, 1))}"
        for side, which in zip(self._sides, _WHICH, strict=True):
            at_work = (each for each in side.runners.values() if each is each.core.current or each.unfinished)
            if busy := next(at_work, None):
                self._time_limit += f", while {busy.node.name} was at work {which}"
                break
        self._time_limit += "; fewer items= or a longer timeout= may help"

    def without_trial(self) -> Preview:
        """Return the answer for a run whose state could not be copied."""
        why = self._line(self._copy.ended_early)
        sinks = {name: SinkPreview(name) for side in self._sides for name in side.rows}
        return self._preview(f"Nothing was tried, because {why}.", sinks=sinks, ended_early=why, complete=False)

    def of(self, trial: PreviewTrial) -> Preview:
        """Compare the two versions."""
        old, new = self._sides
        sent: list[Sent] = [(side.graph, side.digests.copy()) for side in self._sides]
        sinks = {name: self._sink(name, sent) for name in {**old.rows, **new.rows}}
        problems = [self._time_limit] if self._time_limit else [*self._problems()]
        slow = f"time was short after {how_many(trial.items, 'item')}; a longer timeout= allows more"
        why = self._line("; ".join(problems) or (slow if trial.is_short_of_time else self._copy.ended_early))
        differing = [name for name, sink in sinks.items() if sink.differs]
        verdict = f"other rows for {some_of(differing)}" if differing else "no sink gets other rows"
        if not differing and any(sink.stopped_before for sink in sinks.values()):
            verdict = "no difference as far as the preview goes"
        summary = f"On the next {how_many(trial.items, 'item')}: {verdict}."
        if why and not (trial.items or differing or problems):
            summary = f"No item was tried, because {why}."
        elif why:
            summary += f" {'The rows are incomplete' if problems else 'It ended early'}, because {why}."
        first = [name for name in self._differing(sent) if name not in old.stops and name not in new.stops]
        return self._preview(
            summary,
            items=trial.items,
            sinks=sinks,
            first_difference=next(iter([*first, *differing]), None),
            ended_early=why or None,
            complete=not problems,
            notes=tuple(map(self._line, [*self._change.notes, *self._copy.notes, *self._notes()])),
        )

    def _preview(self, summary: str, **fields: Any) -> Preview:
        return Preview(self._change.old.graph.name, tuple(map(self._line, self._change.described)), summary, **fields)

    def _line(self, text: str) -> str:
        return printable_line(self._texts.secrets.hide(text))

    def _differing(self, sent: list[Sent], sink: str | None = None) -> list[str]:
        """Return the nodes that differ, upstream first. A version that has failed has sent less from all its nodes."""
        failed = [side.failure.node for side in self._sides if side.failure is not None]
        return failed or differing_nodes(sent[0], sent[1], sink)

    def _sink(self, name: str, sent: list[Sent]) -> SinkPreview:
        old, new = self._sides
        stop = next((side.stops[name] for side in self._sides if side.stops.get(name, name) != name), None)
        if name in old.rows and name in new.rows and old.silent_inputs(name) != new.silent_inputs(name):
            return SinkPreview(name, stopped_before=stop)  # rows would seem to be removed or added
        first = next(iter(self._differing(sent, name)), name)
        node = (new if name in new.rows else old).graph[name]
        by_position = changes_each_item((old.graph, new.graph), first)
        before, after = (list(side.rows.get(name, ())) for side in self._sides)
        items = compare(before, after, facts_of(node).replaces_by, by_position=by_position)
        port = repr(next(iter(node.inputs.values())))
        rows = {
            kind: RowTexts(
                len(each), tuple(RowText(*self._texts.row(port, row, _LONGEST_ROW)) for row in each[:SHOWN_ROWS])
            )
            for kind, each in items.items()
        }
        differs = items["added"] or items["removed"] or items["changed_to"]
        return SinkPreview(name, rows, first if differs else None, stop).with_items(items)

    def _problems(self) -> Iterator[str]:
        for side, which in zip(self._sides, _WHICH, strict=True):
            if (failed := side.failure) is not None:
                item = (
                    "" if failed.item is NO_ITEM else f" on {self._texts.item(failed.node, failed.item, _LONGEST_ROW)}"
                )
                yield f"{which} the run would fail: {failed.node} raised {self._texts.error(failed.error)}{item}"
            elif side.limit:
                yield f"{which} {side.limit}"

    def _notes(self) -> Iterator[str]:
        old, new = self._sides
        yield from self._of_refused_and_late()
        for name in dict.fromkeys([*old.stops.values(), *new.stops.values()]):
            awaits = (new if name in new.stops else old).graph[name].awaits
            why = "makes calls; calls=True allows them" if awaits else "commits outside the run"
            yield f"The preview stops before {name}, which {why}."
        ran = [node for side in self._sides for node in side.graph if node.name not in {*side.stops, *side.rows}]
        if calling := [*dict.fromkeys(node.name for node in ran if node.awaits and node.inputs)]:
            yield f"The calls of {some_of(calling)} were really made, once more for each version."
        with_code = (node for node in ran if node.inputs and (has_own_code(node) or facts_of(node).functions))
        if names := [*dict.fromkeys(node.name for node in with_code if node.name not in calling)]:
            yield f"The functions of {some_of(names)} ran again for each version, with any side effects that they have."
        yield "Open windows were closed in both versions. Nothing was written."

    def _of_refused_and_late(self) -> Iterator[str]:
        """Yield a note for each node that refuses more or fewer items. They may reach no sink."""
        old, new = (side.runners for side in self._sides)
        for name, runner in new.items():
            for counter, words in (("errors", "refuses {}"), ("late_items", "finds {} late")):
                was, now = getattr(old.get(name), counter, 0), getattr(runner, counter)
                if was != now:
                    yield f"With the change, {name} {words.format(how_many(now, 'item'))} instead of {was:,}."
