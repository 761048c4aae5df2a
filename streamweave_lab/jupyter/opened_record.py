"""Show a run that is over, or is in another process, from its *record*: the history that runs write to their store.

`sw.open_record` returns an OpenedRecord. That has the reading methods of a live run (`status`, `explain`, `report`), so
the console and the report take it in place of one. They get its history from a `Feed`, which is filled once.
"""

from __future__ import annotations

import os
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, cast

from streamweave_lab.engine.protocol import Run
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter.display import run_bundle
from streamweave_lab.jupyter.feed import Feed
from streamweave_lab.jupyter.report.markup import tag
from streamweave_lab.jupyter.report.page import FEEDS, write_report
from streamweave_lab.recording.archive import RecordArchive
from streamweave_lab.recording.past import past_in, recent_past_in
from streamweave_lab.recording.reading import Record, RecordedRun, index_of_run, read_record
from streamweave_lab.recording.timeline import WEEK_SECONDS
from streamweave_lab.state.store import Store
from streamweave_lab.status.condition import readiness, reason
from streamweave_lab.status.diagnosis.causes import Explanation
from streamweave_lab.status.document import Status
from streamweave_lab.status.explain import Explained, explain
from streamweave_lab.status.incidents.texts import Incidents

_REPORT_MOMENTS = 1500
"""The most recorded snapshots that are read for a report. A console reads fewer, and others when they are clicked."""


def open_record(
    store: Store | Record | str | os.PathLike[str], graph: str | None = None, *, run: int | None = None
) -> OpenedRecord:
    """Open run number `run`, or the newest, of a store's record. `sw.open_record` calls this, and has the details."""
    record = store if isinstance(store, Record) else read_record(store, graph)
    if graph not in (None, record.graph):
        raise StateError(f"this is the record of graph {record.graph!r}, not of {graph!r}; leave graph= out")
    return OpenedRecord(record, index_of_run(run, record))


def _feed_for_report(record: Record) -> Feed:
    feed = Feed()
    feed.take_record(past_in(record.runs, _REPORT_MOMENTS))
    return feed


class OpenedRecord:
    """A recorded run and those before it, as they were when `sw.open_record` read them. A cell shows its console."""

    def __init__(self, record: Record, index: int) -> None:
        self.name = record.graph
        self.runs: tuple[RecordedRun, ...] = record.runs
        """All runs of the record, oldest first. The `end` of each says how it ended."""
        self.ends = record.ends
        """How each run ended, and also each later attempt to start in which no run began."""
        self._record = record
        self._shown = shown = replace(record, runs=record.runs[: index + 1])
        self._feed = Feed()
        past = recent_past_in(shown)
        end = record.runs[index].end  # its number, and how it ended or stands
        if not past.runs or past.runs[-1].end != end:  # `past` lacks the run that was asked for
            raise StateError(f"the figures of run {end.number} cannot be read; choose another with run=. {record}")
        self._end = end
        last = self._feed.take_record(past)  # fills the feed, and returns the last Status
        if last.ended_at is None:  # the run may still go on, so its Status is marked as out of date
            age = max(0.0, SYSTEM_CLOCK.wall() - last.taken_at)
            no_news = reason("no_news", f"no news: this is a record; the run {end}")
            last = last.model_copy(update={"stale_seconds": age, **readiness(no_news)})
        self._status = last
        until = last.ended_at or last.taken_at
        self.kept_incidents = tuple(each for each in record.incidents if each.began <= until)
        """Those of this run and the runs before, newest first. The report asks for them."""
        self._feed.incidents = Incidents(self.kept_incidents).since(until - WEEK_SECONDS)
        self._feed.finer = partial(_feed_for_report, shown)
        FEEDS[cast("Run", self)] = self._feed  # there the report finds the history

    def __repr__(self) -> str:
        return repr(self._record)

    def _repr_mimebundle_(self, **_: Any) -> Any:
        data, metadata = run_bundle(cast("Run", self))
        return data | {"text/plain": repr(self), "text/html": data["text/html"] + tag("pre", repr(self))}, metadata

    def _archive(self) -> RecordArchive:
        return RecordArchive(self._shown)

    def status(self) -> Status:
        """Return the last Status of the run. That of a killed run is "failed"; that of one that goes on is stale."""
        return self._status

    def explain(self) -> Explained:
        """Explain the last moment of the run and its end, and how earlier runs ended if that was badly."""
        explained, previous = explain(self._status), self._status.previous_run
        bad_ends = (run.end for run in reversed(self._feed.earlier) if run.end and run.end.is_bad)
        earlier = (
            Explanation("previous", f"run {end.number} {end.sentence}", {"cause": end.how, "run": end.number})
            for end in bad_ends
            if previous is None or end.number != previous.number  # the Status itself explains the run just before
        )
        explanations = (
            replace(each, sentence=f"the run {self._end.sentence}") if self._is_failure(each) else each
            for each in explained.explanations
        )
        return Explained(explained.graph, (*explanations, *earlier))

    def _is_failure(self, explanation: Explanation) -> bool:
        """Return whether an explanation is about the run's failure. The record adds its time, line and item."""
        return self._end.how == "failed" and explanation.question == "ready"  # why the run is not ready

    def report(self, path: str | os.PathLike[str]) -> Path:
        """Write the report of the run, with the earlier runs, as one HTML file. Return its path. Raises: OSError."""
        return write_report(cast("Run", self), path)
