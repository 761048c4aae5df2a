"""Decide which messages the pages of a console get, and when."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.readings.summary import Summary, summary_of
from streamweave_lab.jupyter.earlier_runs import KeptRun, ShownEnd, add_past, within_limits
from streamweave_lab.jupyter.findings import edit_findings
from streamweave_lab.jupyter.frames import (
    EVENTS_KEPT,
    behind,
    ends,
    events,
    frame,
    numbers_of,
    settings,
    summary_message,
    to_drain,
    topology,
    without_clocks,
)
from streamweave_lab.jupyter.history import History
from streamweave_lab.jupyter.panels.shard_rows import Row, ShardNews, settled, shard_rows
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.progress import ProgressMeter

if TYPE_CHECKING:
    from collections.abc import Iterable

    from streamweave_lab.engine.readings.frame_numbers import Numbers
    from streamweave_lab.recording.past import Past
    from streamweave_lab.status.document import EventStatus, Status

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

Message = tuple[dict[str, Any], list[bytes]]


class Viewers:
    """The pages that watch one console. Safe to use from any thread."""

    def __init__(self) -> None:
        self._until: dict[str, float] = {}
        self._chosen: dict[str, frozenset[str]] = {}

    def note(self, page: str, visible: bool, now: float, nodes: Iterable[str] = ()) -> bool:
        """Note whether a page is visible, and the nodes chosen there. Return True if it is the first that watches."""
        before = self.watching(now)
        self._chosen[page] = frozenset(nodes)
        if visible:
            self._until[page] = now + LEASE_SECONDS
        else:
            self._until.pop(page, None)
        return visible and not before

    def chosen(self, now: float) -> frozenset[str]:
        """Return the nodes that are chosen on the pages that watch."""
        pages = [page for page, until in tuple(self._until.items()) if until > now]
        return frozenset().union(*(self._chosen[page] for page in pages))

    def watching(self, now: float) -> bool:
        """Return whether any page watches."""
        return any(until > now for until in tuple(self._until.values()))


class _NewEvents:
    """Finds the events that are new. It compares values, because each Status of a remote run has new objects."""

    def __init__(self) -> None:
        self._last: tuple[EventStatus, ...] = ()
        self._known: set[tuple[float, str, str]] = set()

    def among(self, newest_first: tuple[EventStatus, ...]) -> list[dict[str, Any]]:
        """Return the entries of the events that the last call did not have."""
        if newest_first is self._last:
            return []
        keys = [(event.at, event.event, event.message) for event in newest_first]
        new = [event for event, key in zip(newest_first, keys, strict=True) if key not in self._known]
        self._last, self._known = newest_first, set(keys)
        return events(new)[:EVENTS_KEPT]


class Feed:
    """Decides which message the pages get each time the run is read. Does no I/O."""

    def __init__(self) -> None:
        self.viewers = Viewers()
        self.history = History()
        self.earlier: tuple[KeptRun, ...] = ()
        """The runs before this one, oldest first."""
        self.left_out = 0
        """How many more there were."""
        self.recorded: ShownEnd | None = None
        """How the run ended, if it is one in a record."""
        self._edition = self._sent_edition = 0
        """It rises when the pages need everything again."""
        self._heard: Status | None = None
        """The last whole Status that was not stale."""
        self._meter = ProgressMeter()
        self._kept_at = self._changed_at = self._sent_at = float("-inf")
        self._last_change: Any = None
        self._summary: dict[str, Any] = {}
        self._unsent, self._unkept = _NewEvents(), _NewEvents()
        self._config: Any = None
        self._started: float | None = None
        self._shards = ShardNews()
        self._chosen: frozenset[str] = frozenset()
        """The nodes whose numbers the pages have for each shard."""
        self._resumed: EventStatus | None = None
        self._resumed_at: float | None = None
        """The uptime at which the run was last resumed."""
        self._slots: list[tuple[str, int]] = []
        """Of the last whole Status. They change only when shards come or go."""
        self._edited: dict[str, str] = {}
        """Of the last whole Status too."""
        self._is_over = False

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

    def next_message_from_summary(self, summary: Summary, numbers: Numbers, now: float) -> Message | None:
        """Return the message to send now, or None, for a run in this process that was read without a whole Status."""
        self._note_run(summary.status)
        return self._frame_or_beat(summary, numbers, now)

    def _frame_or_beat(self, summary: Summary, numbers: Numbers, now: float) -> Message | None:
        """Add this moment to the history. Return a frame, a sign of life if nothing changes, or None."""
        status = summary.status
        ended = status.state in ENDED
        packed = frame(status, numbers)
        self._chosen = self.viewers.chosen(now)
        rows = self._rows(status)
        if (now - self._kept_at > 0.9 and status.stale_seconds is None) or (ended and not self._is_over):
            self._kept_at = now
            self.history.add(now, packed, self._summary_message(summary), reversed(self._unkept.among(status.events)))
        self._note_change(summary, without_clocks(packed, numbers), rows, now)
        if ended:
            if self._is_over:
                return None
            self._is_over = True
        elif not self.viewers.watching(now):
            return None
        elif now - self._changed_at > (CLUSTER_SETTLE_SECONDS if rows else SETTLE_SECONDS):
            if now - self._sent_at < BEAT_SECONDS:
                return None
            self._sent_at = now
            return {"beat": True, **self._shards.changes(rows)}, []
        self._sent_at = now
        return {**self._news(summary), **self._shards.changes(rows)}, [packed]

    def whole_message(self, status: Status) -> Message:
        """Return `everything` as a message."""
        whole = self.everything(status)
        self._sent_edition = self._edition
        return {"present": whole["present"]}, [whole["history"]]

    def take_past(self, past: Past, status: Status, now: float) -> bool:
        """Add what happened before this feed saw it. Return whether the pages lack any of that."""
        if not past.runs or past.runs[-1].last.started_at != status.started_at:  # it was restarted meanwhile
            return False
        self._note_status(status)
        known, frames = {run.heard.started_at: run for run in self.earlier}, len(self.history)
        for run in past.runs:
            if (started := run.last.started_at) == status.started_at:
                add_past(self.history, run, now - status.uptime)
            elif (seen := known.get(started)) is None:
                known[started] = KeptRun.of(run)
            else:
                heard = run.last if run.last.state in ENDED or run.last.uptime > seen.heard.uptime else seen.heard
                known[started] = KeptRun(heard, seen.history, run.end)
        self.earlier = within_limits(sorted(known.values(), key=lambda run: run.heard.taken_at))
        self.left_out = max(self.left_out, past.left_out + len(past.runs) - 1 - len(self.earlier))
        is_news = bool(self.earlier) or len(self.history) > frames
        self._edition += is_news
        return is_news

    def take_record(self, past: Past) -> Status:
        """Show these runs, to which nothing will be added. Return the last Status of the newest."""
        *earlier, newest = map(KeptRun.of, past.runs)
        self.earlier, self.left_out, self.history = tuple(earlier), past.left_out, newest.history
        self.recorded = newest.shown_end()
        self._edition += 1
        return newest.last

    def everything(self, status: Status) -> dict[str, Any]:
        """Return what a new page needs: the present state, the frames of the last ten minutes, and earlier runs."""
        self._note_status(status)
        earlier, (own, changes) = self.earlier, self.history.replay()
        kept: list[bytes] = []
        past: dict[str, Any] = {}
        for number, (more, told) in enumerate([*(run.replay(status) for run in earlier), (own, changes)]):
            past |= {str(len(kept) + int(index)): then for index, then in told.items()}
            if number:
                past.setdefault(str(len(kept)), {})["run"] = number
            kept += more
        present: dict[str, Any] = {
            "summary": self._summary_message(summary_of(status)),
            "events": events(status.events)[:EVENTS_KEPT],
            "config": settings(status.config),
            "shards": self._rows(status),
            "past": past,
        }
        if self._edition:
            present |= {
                "edition": self._edition,
                "shape": {name: value for name, value in topology(status).items() if name != "url"},
                "earlier": [run.message(status) for run in earlier],
                "left_out": self.left_out,
                "recorded": self.recorded and asdict(self.recorded),
            }
        return {"present": present, "history": b"".join([*kept, frame(status)])}

    def _begin_again(self) -> None:
        """Keep the run among the earlier ones, because its process was restarted and has a new run."""
        if self._heard is not None:
            runs = [*self.earlier, KeptRun(self._heard, self.history)]
            self.earlier = within_limits(runs)
            self.left_out += len(runs) - len(self.earlier)
        self.history, self._meter, self._heard = History(), ProgressMeter(), None
        self._resumed, self._resumed_at, self._is_over, self._kept_at = None, None, False, float("-inf")
        self._shards.forget()
        self._edition += 1

    def _note_status(self, status: Status) -> None:
        """Note what `_note_run` does, and what only a whole Status tells: the slots and edits of its nodes."""
        self._note_run(status)
        if status.stale_seconds is None:
            self._heard = status
        self._slots = [(node.name, node.slots) for node in status.nodes if node.slots]
        self._edited = edit_findings(status)

    def _note_run(self, status: Status) -> None:
        """Notice a new run, and note when this one is resumed.

        That moment is noted as an uptime, as in frames, because the wall clock of events may be set back.
        """
        if self._started is not None and status.started_at != self._started:
            self._begin_again()
        self._started = status.started_at
        resumed = next((event for event in status.events if event.event == "run.resumed"), None)
        if resumed != self._resumed:
            self._resumed, self._resumed_at = resumed, None if resumed is None else status.uptime

    def _rows(self, status: Status) -> dict[str, Row]:
        """Return the shards. Those of an ended run have all their nodes, so that pages need not ask for them."""
        return shard_rows(status, None if status.state in ENDED else self._chosen)

    def _note_change(self, summary: Summary, counts: bytes, rows: dict[str, Row], now: float) -> None:
        status = summary.status
        change = (
            counts,
            settled(rows),
            status.state,
            status.reasons,
            status.stale_seconds is None,
            status.events[:1],
            status.bottleneck_node,
            status.standstill,
            status.frontier_split,
            self._edited,
            ends(summary),
            behind(summary),
            waiting_in(status),
            to_drain(status.to_drain),
        )
        if change != self._last_change:
            self._last_change, self._changed_at = change, now

    def _summary_message(self, summary: Summary) -> dict[str, Any]:
        return {**summary_message(summary), "resumed": self._resumed_at, "slots": self._slots, "edited": self._edited}

    def _news(self, summary: Summary) -> dict[str, Any]:
        """Return everything besides numbers that has changed since the last frame."""
        content: dict[str, Any] = {"frame": True}
        status = summary.status
        now = self._summary_message(summary)
        if now != self._summary:
            self._summary = content["summary"] = now
        if new := self._unsent.among(status.events):
            content["events"] = new
        if (config := _identity(status)) != self._config:
            self._config = config
            content["config"] = settings(status.config)
        return content


def _identity(status: Status) -> Any:
    """Return what differs between two configurations, or after a reload, without reading all values."""
    config = status.config
    return config and (config.version, config.sha256, config.reloads)
