"""Decide which messages the browser pages of a console get, and when. The console widget reads the run and sends them.

There are three kinds of message:

- A *frame* has all counters of one moment as a binary buffer, and with it whatever else has changed: the *summary*
  (state, incidents and other slow facts), events, settings, and the rows of shards (copies of the graph on a cluster).
- A *beat* is a heartbeat, which replaces frames while nothing changes. The page lets the data grow older by itself.
- The *present* has everything, with the history. A new page needs it, and all pages do when the past has changed, such
  as after a restart of the run's process. Each such change begins a new *edition*.

Nothing is sent while no page watches, but a frame a second is still kept in the history.

A *whole* `Status` describes the run and each of its nodes. A `StatusSummary` is cheaper to read; its `status` lacks the
details of the nodes. The *record* is the history that runs keep in their store, and a `PastRuns` is a part of it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from math import inf
from typing import Any

from streamweave_lab.engine.events.ways_on import FailureHelp
from streamweave_lab.engine.readings.frame_numbers import Numbers
from streamweave_lab.engine.readings.summary import StatusSummary, summary_of
from streamweave_lab.jupyter import messages
from streamweave_lab.jupyter.earlier_runs import KeptRun, add_past, within_limits
from streamweave_lab.jupyter.frame_signals import changed_signals, memory_of, packed_signals, roles_of
from streamweave_lab.jupyter.frames import (
    events,
    frame,
    numbers_of,
    packed_counters,
    servers_and_guarantees,
    settings,
    shape,
    source_lags,
    summary_message,
    to_drain,
    without_clocks,
)
from streamweave_lab.jupyter.history import FrameHistory
from streamweave_lab.jupyter.incidents import ended_rows, open_rows, tone_of
from streamweave_lab.jupyter.messages import FeedMessage, News, Present, RunEvent, ShownEnd, plain
from streamweave_lab.jupyter.panels.shard_rows import Row, ShardChanges, shard_rows, without_clock_fields
from streamweave_lab.recording.moments import history_of
from streamweave_lab.recording.past import PastRuns
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import MAX_EVENTS, EventStatus, Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.findings import edit_findings, slots_by_load
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.progress import ProgressMeter
from streamweave_lab.status.signals.figures import CheckpointRecord

FRAME_SECONDS = 0.25
UNSEEN_SECONDS = 1.0
"""The pace while nobody watches. Frames are then only kept for the history."""
SETTLE_SECONDS = 2.5
"""Frames continue this long after the last change, until rates and shares have settled."""
CLUSTER_SETTLE_SECONDS = 5.5
"""The same for a cluster, whose rates a page smooths over five seconds."""
BEAT_SECONDS = 2.0
"""While nothing changes, a short message says this often that the event loop is alive."""
LEASE_SECONDS = 60.0
"""A page that vanishes without notice counts as watching for this long. Pages that watch report every 20 s."""
_KEEP_SECONDS = 0.9
"""The least time between two frames of the history: a little under a second, because timers are not exact."""
_MEMORY_STEP = 0.1
"""The share by which the memory must grow or shrink to count as a change. It never stands quite still."""

Message = tuple[dict[str, Any], list[bytes]]
"""A `FeedMessage`, to which the console's services add fields of their own, and the binary buffers."""


class Viewers:
    """The pages that watch one console. Safe to use from any thread."""

    def __init__(self) -> None:
        self._visible: dict[str, tuple[float, frozenset[str]]] = {}
        """For each visible page: until when it counts as watching, and the nodes that its user has selected."""
        self.has_reported = False
        """Whether a page has reported since the last frame. It may be new, and have missed changes."""

    def note(self, page: str, visible: bool, now: float, nodes: Iterable[str] = ()) -> bool:
        """Note whether a page is visible, and the nodes chosen there. Return True if it begins to watch.

        Such a page may lack the past even while others watch: in Colab, each output is a page of its own.
        """
        watched_until, _ = self._visible.get(page, (now, ()))
        self.has_reported = True
        if visible:
            self._visible[page] = now + LEASE_SECONDS, frozenset(nodes)
        else:
            self._visible.pop(page, None)
        return visible and watched_until <= now

    def chosen(self, now: float) -> frozenset[str]:
        """Return the nodes that are chosen on the pages that watch."""
        selections = [nodes for until, nodes in list(self._visible.values()) if until > now]
        return frozenset().union(*selections)

    def watching(self, now: float) -> bool:
        """Return whether any page watches."""
        return any(until > now for until, _nodes in list(self._visible.values()))


class _NewEvents:
    """Finds the events that are new. It compares values, because each Status of a remote run has new objects."""

    def __init__(self) -> None:
        self._last: tuple[EventStatus, ...] = ()
        self._known: set[tuple[float, str, str]] = set()

    def find_in(self, newest_first: tuple[EventStatus, ...]) -> list[RunEvent]:
        """Return the entries of the events that the last call did not have."""
        if newest_first is self._last:
            return []
        keys = [(event.at, event.event, event.message) for event in newest_first]
        new = [event for event, key in zip(newest_first, keys, strict=True) if key not in self._known]
        self._last = newest_first
        self._known = set(keys)
        return events(new)[:MAX_EVENTS]


class Feed:
    """Decides which message the pages get each time the run is read. Does no I/O."""

    def __init__(self) -> None:
        self.viewers = Viewers()
        self.history = FrameHistory()
        self.earlier: tuple[KeptRun, ...] = ()
        """The runs before this one, oldest first."""
        self.left_out = 0
        """How many further earlier runs there were, which are not kept."""
        self.recorded: ShownEnd | None = None
        """How the run ended, if the feed shows a record and no live run."""
        self.advice: list[messages.AdviceRow] = []
        """The rows of advice that the pages have. `panels/advice.py` keeps and sends them."""
        self.failure: FailureHelp | None = None
        """The contents of the failure panel. The console sets them when the run has failed."""
        self.incidents: Sequence[IncidentStatus] = ()
        """As the run last listed them, with the ended ones. `panels/ended_incidents.py` keeps and sends them."""
        self.earlier_incidents: Sequence[IncidentStatus] = ()
        """Those that a console has seen in the runs before this one."""
        self.incidents_seen: object = ()
        """A value that changes when an incident begins or ends, also if it did both between two reads."""
        self.can_mute = False
        self.finer: Callable[[], Feed] | None = None
        """Of a record: returns a feed with more of its moments. That is slow, and only a report needs it."""
        self._edition = 0
        self._sent_edition = 0
        self._last_reported: Status | None = None
        """The last whole Status that was not stale. A Status is stale if its process does not answer."""
        self._meter = ProgressMeter()
        """Works out the progress of a run whose Status does not have it."""
        self._started_at: float | None = None
        """When the run started. If that changes, its process was restarted."""
        self._is_over = False
        """Whether the last frame of the ended run was made."""

        self._kept_at = -inf
        """When the history last got a frame."""
        self._events_for_history = _NewEvents()
        self._changed_at = -inf
        self._last_change: Any = None
        """All that `_note_change` compares, as of `_changed_at`."""
        self._noted_memory = 0
        """The memory at its last change by `_MEMORY_STEP`."""

        self._roles: dict[str, str] = {}
        self._signals = b""
        """The last part of a frame, as packed from `_packed_from`."""
        self._packed_from: object = None

        # What the pages have.
        self._sent_signals = b""
        self._sent_checkpoints: tuple[CheckpointRecord, ...] = ()
        self._sent_at = -inf
        self._sent_summary: Mapping[str, object] = {}
        self._events_for_pages = _NewEvents()
        self._sent_config: Any = None
        self._shards = ShardChanges()
        self._chosen: frozenset[str] = frozenset()
        """The nodes whose numbers the pages have for each shard."""

        # The parts of the summary that are remembered from one read to the next.
        self._resumed: EventStatus | None = None
        self._resumed_at: float | None = None
        """The uptime at which the run was last resumed."""
        self._slots: list[tuple[str, int]] = []
        """How many items each concurrent node can work on at once, as of the last whole Status."""
        self._edited: dict[str, str] = {}
        """A sentence for each node whose code a cell has defined again, as of the last whole Status."""

    def interval(self, now: float) -> float:
        """Return the seconds until the run should be read again."""
        return FRAME_SECONDS if self.viewers.watching(now) else UNSEEN_SECONDS

    def next_message(self, status: Status, now: float, numbers: Numbers | None = None) -> Message | None:
        """Return the message to send now, or None. Unlike a summary, a whole Status can give the pages everything."""
        self._note_status(status)
        if status.progress is None:  # an older release
            status = status.model_copy(update={"progress": self._meter.follow(status)})
        message = self._frame_or_beat(summary_of(status), numbers or numbers_of(status), now)
        is_frame = message is not None and "frame" in message[0]
        if is_frame and self._sent_edition != self._edition:
            return self.whole_message(status)
        return message

    def next_message_from_summary(self, summary: StatusSummary, numbers: Numbers, now: float) -> Message | None:
        """Return the message to send now, or None, for a run in this process that was read without a whole Status."""
        self._note_run(summary.status)
        return self._frame_or_beat(summary, numbers, now)

    def _frame_or_beat(self, summary: StatusSummary, numbers: Numbers, now: float) -> Message | None:
        """Add this moment to the history. Return a frame, a beat if nothing changes, or None."""
        status = summary.status
        ended = status.state in ENDED
        counters = packed_counters(status, numbers)
        if summary.signals is not self._packed_from:  # a run in this process gives the same ones for a second
            self._packed_from = summary.signals
            self._signals = packed_signals(summary, self._roles)
        packed = counters + self._signals
        self._chosen = self.viewers.chosen(now)
        rows = self._shard_rows(status)
        is_history_due = now - self._kept_at > _KEEP_SECONDS and status.stale_seconds is None
        if is_history_due or (ended and not self._is_over):
            self._kept_at = now
            new_events = reversed(self._events_for_history.find_in(status.events))
            self.history.add(now, packed, self._summary_message(summary), new_events)
        self._note_change(summary, without_clocks(packed, numbers), rows, now)
        if ended:
            if self._is_over:
                return None
            self._is_over = True
        elif not self.viewers.watching(now):
            return None
        elif now - self._changed_at > (CLUSTER_SETTLE_SECONDS if rows else SETTLE_SECONDS):  # only a cluster has rows
            if now - self._sent_at < BEAT_SECONDS:
                return None
            self._sent_at = now
            return {"beat": True, **self._reworded_incidents(status), **self._shards.changes(rows)}, []
        self._sent_at = now
        if self.viewers.has_reported:
            self.viewers.has_reported = False
            self._sent_signals = b""
        buffer = counters + changed_signals(self._sent_signals, self._signals)
        self._sent_signals = self._signals
        return {**self._changes_besides_numbers(summary), **self._shards.changes(rows)}, [buffer]

    def _reworded_incidents(self, status: Status) -> News:
        """Return the incidents if the pages have other sentences. That about old data changes in an idle run too."""
        news: News = {"incidents": open_rows(status)}
        if news["incidents"] == self._sent_summary.get("incidents", []):
            return {}
        self._sent_summary = {**self._sent_summary, **news}
        return news

    def whole_message(self, status: Status) -> Message:
        """Return `everything` as a message."""
        whole = self.everything(status)
        self._sent_edition = self._edition
        self._sent_signals = b""
        return {"present": whole["present"]}, [whole["history"]]

    def take_past(self, past: PastRuns, status: Status, now: float) -> bool:
        """Add the recorded history from before this feed began. Return whether the pages lack any of it."""
        if not past.runs or past.runs[-1].last.started_at != status.started_at:  # it was restarted meanwhile
            return False
        self._note_status(status)
        known = {run.last_reported.started_at: run for run in self.earlier}
        frames_before = len(self.history)
        for run in past.runs:
            if (started := run.last.started_at) == status.started_at:
                add_past(self.history, run, zero=now - status.uptime)  # `zero` is when the run started
            elif (seen := known.get(started)) is None:
                known[started] = KeptRun.from_record(run)
            else:  # this feed has watched that run, so it keeps its own frames, and takes the later Status
                is_record_newer = run.last.state in ENDED or run.last.uptime > seen.last_reported.uptime
                known[started] = KeptRun(run.last if is_record_newer else seen.last_reported, seen.history, run.end)
        self.earlier = within_limits(sorted(known.values(), key=lambda run: run.last_reported.taken_at))
        earlier_in_record = past.left_out + len(past.runs) - 1  # the last one is the present run
        self.left_out = max(self.left_out, earlier_in_record - len(self.earlier))
        has_more = bool(self.earlier) or len(self.history) > frames_before
        if has_more:
            self._edition += 1
        return has_more

    def runs(self) -> list[KeptRun]:
        """Return the earlier runs and this one, oldest first."""
        return [*self.earlier, *([KeptRun(self._last_reported, self.history)] if self._last_reported else [])]

    def take_earlier(self, runs: list[KeptRun], incidents: Sequence[IncidentStatus]) -> None:
        """Make these the runs before this one, as far as they fit. Their open incidents have ended with them."""
        if runs:
            self.earlier_incidents = Memory(incidents=tuple(incidents)).closed(runs[-1].last.taken_at).incidents
        self.earlier = within_limits(runs)
        self.left_out += len(runs) - len(self.earlier)
        self._edition += 1

    def take_record(self, past: PastRuns) -> Status:
        """Show these runs, to which nothing will be added. Return the last Status of the newest."""
        *earlier, newest = map(KeptRun.from_record, past.runs)
        self.earlier = tuple(earlier)
        self.left_out = past.left_out
        self.history = newest.history
        self.recorded = newest.shown_end()
        self._edition += 1
        return newest.last

    def everything(self, status: Status) -> dict[str, Any]:
        """Return what a new page needs: the present state, the frames of the last ten minutes, and earlier runs."""
        self._note_status(status)
        earlier, own_replay = self.earlier, self.history.replay()
        kept: list[bytes] = []  # the frames of all runs, oldest first
        past: dict[str, Any] = {}  # by the index of a frame, what else changed at it
        for number, (frames, changes) in enumerate([*(run.replay(status) for run in earlier), own_replay]):
            past |= {str(len(kept) + int(index)): change for index, change in changes.items()}
            if number > 0:  # tell the page where each further run begins
                past.setdefault(str(len(kept)), {})["run"] = number
            kept += frames
        present: Present = {
            "summary": self._summary_message(summary_of(status)),
            "events": events(status.events)[:MAX_EVENTS],
            "config": settings(status.config),
            "shards": self._shard_rows(status),
            "advice": self.advice,
            "ended_incidents": ended_rows(self.incidents),
            "can_mute": self.can_mute,
            "checkpoints": [plain(each) for each in history_of(status)],
            "past": past,
        }
        if self._edition:  # in edition 0 there are no earlier runs
            present |= {
                "edition": self._edition,
                "shape": shape(status),
                "earlier": [run.message(status) for run in earlier],
                "left_out": self.left_out,
                "recorded": plain(self.recorded) if self.recorded else None,
            }
        return {"present": present, "history": b"".join([*kept, frame(status)])}

    def _begin_new_run(self) -> None:
        """Keep the run among the earlier ones, because its process was restarted and has a new run."""
        self.take_earlier(self.runs(), self.incidents)
        self.history = FrameHistory()
        self._meter = ProgressMeter()
        self._last_reported = None
        self._resumed = None
        self._resumed_at = None
        self._is_over = False
        self._kept_at = -inf
        self._shards = ShardChanges()

    def _note_status(self, status: Status) -> None:
        """Note what `_note_run` does, and what only a whole Status tells: the roles, slots and edits of its nodes."""
        self._note_run(status)
        if status.stale_seconds is None:
            self._last_reported = status
        self._roles = roles_of(status)
        self._slots = slots_by_load(status)
        self._edited = edit_findings(status)

    def _note_run(self, status: Status) -> None:
        """Notice a new run, and note when this one is resumed.

        That moment is noted as an uptime, as in frames, because the wall clock of events may be set back.
        """
        if self._started_at is not None and status.started_at != self._started_at:
            self._begin_new_run()
        self._started_at = status.started_at
        resumed = next((event for event in status.events if event.event == "run.resumed"), None)
        if resumed != self._resumed:
            self._resumed = resumed
            self._resumed_at = None if resumed is None else status.uptime

    def _shard_rows(self, status: Status) -> dict[str, Row]:
        """Return the shards. Those of an ended run have all their nodes, so that pages need not ask for them."""
        return shard_rows(status, None if status.state in ENDED else self._chosen)

    def _note_change(self, summary: StatusSummary, counts: bytes, rows: dict[str, Row], now: float) -> None:
        """Set `_changed_at` if anything that a user would notice differs from the last call. Clocks do not count."""
        status = summary.status
        memory = memory_of(status)
        if abs(memory - self._noted_memory) > _MEMORY_STEP * self._noted_memory:
            self._noted_memory = memory
        self.incidents_seen = (
            [(each.id, each.cause, each.node, tone_of(each)) for each in incidents_of(status)],
            next((event.at for event in status.events if event.event == "incident.ended"), None),
        )
        change = (
            counts,
            self._noted_memory,
            self.incidents_seen,
            without_clock_fields(rows),
            status.state,
            status.reasons,
            status.stale_seconds is None,
            status.events[:1],
            status.bottleneck_node or status.bottleneck_edge,
            status.standstill,
            status.frontier_split,
            self._edited,
            servers_and_guarantees(summary),
            source_lags(summary),
            waiting_in(status),
            to_drain(status.to_drain),
        )
        if change != self._last_change:
            self._last_change, self._changed_at = change, now

    def _summary_message(self, summary: StatusSummary) -> messages.RunSummary:
        return {
            **summary_message(summary),
            "resumed": self._resumed_at,
            "slots": self._slots,
            "edited": self._edited,
            "failure": plain(self.failure) if self.failure else None,
        }

    def _changes_besides_numbers(self, summary: StatusSummary) -> FeedMessage:
        """Return everything besides numbers that has changed since the last frame."""
        content: FeedMessage = {"frame": True}
        status = summary.status
        new_summary = self._summary_message(summary)
        if new_summary != self._sent_summary:
            self._sent_summary = content["summary"] = new_summary
        if new := self._events_for_pages.find_in(status.events):
            content["events"] = new
        if (config := _config_identity(status)) != self._sent_config:
            self._sent_config = config
            content["config"] = settings(status.config)
        if (checkpoints := history_of(status)) != self._sent_checkpoints:
            content["checkpoints"] = [plain(each) for each in checkpoints if each not in self._sent_checkpoints]
            self._sent_checkpoints = checkpoints
        return content


def _config_identity(status: Status) -> Any:
    """Return a small value that changes with the configuration, and with each reload; None without one."""
    config = status.config
    return config and (config.version, config.sha256, config.reloads)
