"""The runs before the one that a console shows: their frames in the form of the present graph, and their endings."""

from __future__ import annotations

from array import array
from dataclasses import asdict, dataclass, replace
from math import nan
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.readings.summary import summary_of
from streamweave_lab.jupyter.findings import edit_findings
from streamweave_lab.jupyter.frames import EVENTS_KEPT, events, frame, layout, summary_message
from streamweave_lab.jupyter.history import HISTORY_BYTES, Entry, History, Moment
from streamweave_lab.recording.past import choose_runs
from streamweave_lab.showing import instant
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.ending import ENDED, KILLED, ended_text, ending, failure_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from streamweave_lab.recording.past import PastRun
    from streamweave_lab.status.document import Status
    from streamweave_lab.status.run_end import RunEnd

_UNKNOWN = frozenset({"frontier", "backlog", "total"})
"""The numbers of a frame for which 0 does not mean nothing."""


@dataclass(frozen=True)
class ShownEnd:
    """The end of a run as consoles and reports show it."""

    word: str
    """Such as "Failed", "Killed" or "Drained"."""
    tone: str
    told: str
    """How it ended, in words that follow "the run"."""
    is_bad: bool
    number: int | None
    """In its record; None without one."""
    started_at: float | None
    at: float
    """When it ended or was last heard of, as wall time in seconds."""
    uptime: float
    has_ending: bool
    """False if the run fell silent."""
    traceback: str | None


@dataclass(frozen=True)
class KeptRun:
    """A run as a console keeps it. `end` is what its record says, if there is one."""

    heard: Status
    history: History
    end: RunEnd | None = None

    @classmethod
    def of(cls, run: PastRun) -> KeptRun:
        """Return a run of the past as frames."""
        history = History()
        add_past(history, run, 0.0)
        return cls(run.last, history, run.end)

    @property
    def last(self) -> Status:
        """Its last Status. That of a killed run says that it has failed, and why."""
        heard, end = self.heard, self.end
        if end is None or end.how != "killed" or heard.state in ENDED:
            return heard
        at, said = max(heard.taken_at, end.heard_at or 0.0), f"it {end.sentence}"  # an idle run records no moments
        event = EventStatus(at=at, event=KILLED, level="error", message=said)
        return heard.model_copy(
            update={
                "state": "failed",
                "ready": False,
                "reasons": (said,),
                "causes": ("failed",),
                "taken_at": at,
                "ended_at": at,
                "uptime": heard.uptime + at - heard.taken_at,
                "events": (event, *heard.events),
                "progress": heard.progress and heard.progress.model_copy(update={"seconds_left": None}),
                "nodes": tuple(node.model_copy(update={"state": "ended"}) for node in heard.nodes),
                "shards": tuple(shard.model_copy(update={"state": "missing"}) for shard in heard.shards),
            }
        )

    def shown_end(self) -> ShownEnd:
        """Return how it ended."""
        last, end = self.last, self.end
        at, told = last.ended_at or last.taken_at, None if end is None else end.sentence
        if (known := ending(last)) is not None:
            word, tone, told = known.word, str(known.tone), told or ended_text(last)
        elif end is not None and end.how == "running":
            word, tone, told = "No end yet", "lost", f"had not ended when the record was read; it {end}"
        else:
            word, tone = "Lost", "lost"
            told = told or f"went away without saying how it ended; it was last heard of at {instant(int(at))}"
        is_bad = tone in ("failed", "short", "lost") and (end is None or end.how != "running")
        failed = failure_of(last) if last.state == "failed" else None
        return ShownEnd(
            word,
            tone,
            told,
            is_bad,
            None if end is None else end.number,
            last.started_at,
            at,
            last.uptime,
            self.heard.state in ENDED,
            None if failed is None else failed.traceback,
        )

    def replay(self, present: Status) -> tuple[list[bytes], dict[str, Entry]]:
        """Return what `History.replay` does, up to the last Status, with the nodes and edges of `present`."""
        (kept, past), last = self.history.replay(), self.last
        past[str(len(kept))] = {"summary": _summary_then(last)}
        return _translated([*kept, frame(last)], last, present), past

    def message(self, present: Status) -> dict[str, Any]:
        """Return what a page shows of this run besides its moments."""
        last = self.last
        then, now = ({node.name for node in status.nodes} for status in (last, present))
        refusals = [{"node": node.name, **kind.model_dump()} for node in last.nodes for kind in node.refusals]
        return asdict(self.shown_end()) | {
            "events": events(last.events)[:EVENTS_KEPT],
            "refusals": refusals,
            "added": sorted(now - then),
            "removed": sorted(then - now),
        }


def within_limits(runs: Sequence[KeptRun]) -> tuple[KeptRun, ...]:
    """Return the newest and the longest runs. The oldest lose their frames if all are too large."""
    chosen, room = [runs[i] for i in choose_runs([run.heard.uptime for run in runs])], 2 * HISTORY_BYTES
    for i, run in reversed([*enumerate(chosen)]):
        if (room := room - sum(map(len, run.history))) < 0:
            chosen[i] = replace(run, history=History())
    return tuple(chosen)


def add_past(history: History, run: PastRun, zero: float) -> None:
    """Put the moments and events of a run before those that `history` has. `zero` is its time of the run's start."""
    began = (run.last.ended_at or run.last.taken_at) - run.last.uptime
    moments = [Moment(zero + each.uptime, frame(each), _summary_then(each)) for each in run.moments]
    history.prepend(moments, [(zero + each.at - began, events([each])[0]) for each in reversed(run.last.events)])


def _summary_then(status: Status) -> Entry:
    """Return the summary of a moment that no console has seen."""
    slots = [(node.name, node.slots) for node in status.nodes if node.slots]
    return {**summary_message(summary_of(status)), "resumed": None, "slots": slots, "edited": edit_findings(status)}


def _translated(frames: Iterable[bytes], old: Status, new: Status) -> list[bytes]:
    """Return frames of the graph of `old` as frames of the graph of `new`. What is new has done nothing in them."""
    before, now = layout(old), layout(new)
    if before == now:
        return list(frames)
    size = len(before)
    places = [before.get(key, size + (key[-1] in _UNKNOWN)) for key in now]
    rows = ((*array("d", each), 0.0, nan) for each in frames)
    return [array("d", [row[place] for place in places]).tobytes() for row in rows]
