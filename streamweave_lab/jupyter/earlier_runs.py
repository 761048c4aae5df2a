"""Keep the earlier runs of a graph, so that the console can scroll back into them and say how each ended.

Each has its last Status and a FrameHistory of *frames*. A frame is all counters of one moment as an array of floats,
whose layout depends on the graph. The graph may have been edited between two runs, so old frames are translated to the
layout of the present graph. Runs come from this console's own memory, or from the *record* that runs leave in their
store.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from math import nan

from streamweave_lab.engine.readings.summary import summary_of
from streamweave_lab.helpers.platforms.hosts import cell_name
from streamweave_lab.helpers.showing import instant
from streamweave_lab.jupyter.frame_signals import OF_NODE, OF_SINK
from streamweave_lab.jupyter.frames import events, frame, layout, summary_message
from streamweave_lab.jupyter.history import HISTORY_BYTES, FrameHistory, Moment
from streamweave_lab.jupyter.messages import (
    EarlierRun,
    FrameChange,
    NodeRefusal,
    Plain,
    RunSummary,
    ShownEnd,
    Visit,
    plain,
)
from streamweave_lab.recording.moments import history_of
from streamweave_lab.recording.past import PastRun, choose_runs
from streamweave_lab.status.condition import readiness, reason
from streamweave_lab.status.document import MAX_EVENTS, EventStatus, Status
from streamweave_lab.status.ending import ENDED, KILLED, ended_text, ending, failed_at, failure_of
from streamweave_lab.status.findings import edit_findings, slots_by_load
from streamweave_lab.status.run_end import RunEnd

_NAN_IF_ABSENT = frozenset({"frontier", "backlog", "total", *OF_NODE, *OF_SINK})
"""The numbers of a frame that are NaN, not 0, for a node that an earlier run did not have."""


@dataclass(frozen=True)
class KeptRun:
    """A run as a console keeps it. `end` is what its record says, if there is one."""

    last_reported: Status
    """The last Status that the run itself reported."""
    history: FrameHistory
    end: RunEnd | None = None

    @classmethod
    def from_record(cls, run: PastRun) -> KeptRun:
        """Return a run that was read from a record."""
        history = FrameHistory()
        add_past(history, run, zero=0.0)
        return cls(run.last, history, run.end)

    @property
    def last(self) -> Status:
        """The Status to show. A killed run could not report its end, so its last one is changed to say "failed"."""
        last_reported, end = self.last_reported, self.end
        if end is None or end.how != "killed" or last_reported.state in ENDED:
            return last_reported
        at = max(last_reported.taken_at, end.heard_at or 0.0)  # an idle run records only signs of life, not a Status
        why = f"it {end.sentence}"
        event = EventStatus(at=at, event=KILLED, level="error", message=why)
        return last_reported.model_copy(
            update={
                "state": "failed",
                **readiness(reason("failed", why)),
                "taken_at": at,
                "ended_at": at,
                "uptime": last_reported.uptime + at - last_reported.taken_at,
                "events": (event, *last_reported.events),
                "progress": last_reported.progress and last_reported.progress.model_copy(update={"seconds_left": None}),
                "nodes": tuple(node.model_copy(update={"state": "ended"}) for node in last_reported.nodes),
                "shards": tuple(shard.model_copy(update={"state": "missing"}) for shard in last_reported.shards),
            }
        )

    def shown_end(self) -> ShownEnd:
        """Return how it ended."""
        last, end = self.last, self.end
        at = last.ended_at or last.taken_at
        sentence = None if end is None else end.sentence
        is_still_running = end is not None and end.how == "running"
        if (known := ending(last)) is not None:
            word, tone = known.word, str(known.tone)
            sentence = sentence or ended_text(last)
        elif is_still_running:
            word, tone = "No end yet", "lost"
            sentence = f"had not ended when the record was read; it {end}"
        else:
            word, tone = "Lost", "lost"
            sentence = sentence or f"went away without saying how it ended; it was last heard of at {instant(int(at))}"
        for file, _, _ in failed_at(last):  # the file name of a notebook's cell tells the user nothing
            sentence = sentence.replace(file, cell_name(file) or file)
        failure = failure_of(last) if last.state == "failed" else None
        return ShownEnd(
            word=word,
            tone=tone,
            outcome=sentence,
            is_bad=tone in ("failed", "short", "lost") and not is_still_running,
            number=None if end is None else end.number,
            started_at=last.started_at,
            at=at,
            uptime=last.uptime,
            has_ending=self.last_reported.state in ENDED,
            traceback=None if failure is None else failure.traceback,
        )

    def replay(self, present: Status) -> tuple[list[bytes], dict[str, FrameChange]]:
        """Return the frames in the layout of `present`, and by the index of a frame what else changed at it.

        The last Status is added as a final frame.
        """
        frames, changes = self.history.replay()
        last = self.last
        changes[str(len(frames))] = {"summary": _summary_then(last)}
        return _translated([*frames, frame(last)], last, present), changes

    def message(self, present: Status) -> Plain[EarlierRun]:
        """Return this run's entry for a page: its end, its errors, and how the graph has changed since."""
        last = self.last
        then, now = ({node.name for node in status.nodes} for status in (last, present))
        run = EarlierRun(
            **vars(self.shown_end()),
            events=events(last.events)[:MAX_EVENTS],
            refusals=_refusals(last),
            checkpoints=[plain(each) for each in history_of(last)],
            added=sorted(now - then),
            removed=sorted(then - now),
        )
        return plain(run)


def visit_to(run: PastRun, present: Status) -> tuple[Visit, bytes]:
    """Return what a page needs to show the last moment of `run`, and its frames in the layout of `present`."""
    last = run.last
    visit: Visit = {
        "summary": _summary_then(last),
        "events": events(last.events),
        "refusals": _refusals(last),
        "checkpoints": [plain(each) for each in history_of(last)],
    }
    return visit, b"".join(_translated(map(frame, (*run.moments, last)), last, present))


def _refusals(status: Status) -> list[Plain[NodeRefusal]]:
    return [plain(NodeRefusal(node=node.name, **vars(kind))) for node in status.nodes for kind in node.refusals]


def within_limits(runs: Sequence[KeptRun]) -> tuple[KeptRun, ...]:
    """Return those of `runs` (oldest first) that a console keeps: the newest, and the longest of the others.

    The oldest lose their frames if all together are too large.
    """
    chosen = [runs[i] for i in choose_runs([run.last_reported.uptime for run in runs])]
    bytes_left = 2 * HISTORY_BYTES
    for i, run in reversed([*enumerate(chosen)]):
        bytes_left -= sum(map(len, run.history))  # a FrameHistory yields its frames, as bytes
        if bytes_left < 0:
            chosen[i] = replace(run, history=FrameHistory())
    return tuple(chosen)


def add_past(history: FrameHistory, run: PastRun, zero: float) -> None:
    """Put the recorded moments and events of a run before those that `history` has.

    `zero` is the time at which the run started, on the clock of `history`.
    """
    began = (run.last.ended_at or run.last.taken_at) - run.last.uptime  # in wall time, as events are
    moments = [Moment(zero + each.uptime, frame(each), _summary_then(each)) for each in run.moments]
    history.prepend(moments, [(zero + each.at - began, events([each])[0]) for each in reversed(run.last.events)])


def _summary_then(status: Status) -> RunSummary:
    """Return the console's summary (state, bottleneck and the like) for a Status from the past."""
    return {
        **summary_message(summary_of(status)),
        "resumed": None,
        "slots": slots_by_load(status),
        "edited": edit_findings(status),
        "failure": None,
    }


def _translated(frames: Iterable[bytes], old: Status, new: Status) -> list[bytes]:
    """Return frames of the graph of `old` as frames of the graph of `new`. New nodes and edges count 0 in them."""
    before, now = layout(old), layout(new)  # the index of each number, by keys such as ("parse", "errors")
    if before == now:
        return list(frames)
    # Each old frame gets a 0 and a NaN at its end, from which the numbers of new nodes and edges are taken.
    zero_index, nan_index = len(before), len(before) + 1
    places = [before.get(key, nan_index if key[-1] in _NAN_IF_ABSENT else zero_index) for key in now]
    rows = ((*array("d", each), 0.0, nan) for each in frames)
    return [array("d", [row[place] for place in places]).tobytes() for row in rows]
