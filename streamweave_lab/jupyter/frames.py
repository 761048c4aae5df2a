"""Turn a Status into messages for the console in the browser, and decide when to send them.

All numbers of one moment are a frame: one buffer of little-endian float64, which `console/frames.ts` decodes. The
browser computes rates and shares from the difference between two frames. So frames may be skipped, and the history of a
run is simply its older frames.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict
from math import ceil, nan
from struct import Struct
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.counters import Counters
from streamweave_lab.engine.numbers import NODE_STATES, Numbers, or_nan
from streamweave_lab.jupyter.findings import enough_seconds
from streamweave_lab.jupyter.history import History
from streamweave_lab.jupyter.shard_rows import Row, ShardNews, settled, shard_rows
from streamweave_lab.showing import show
from streamweave_lab.status.document import shards_text
from streamweave_lab.status.ending import ENDED, ending
from streamweave_lab.status.hot_shards import hot_shard_warnings
from streamweave_lab.status.in_flight import NOTABLE_SECONDS, Waiting, waiting_in
from streamweave_lab.status.lag import longest_wait
from streamweave_lab.status.progress import ProgressMeter, progress_of
from streamweave_lab.status.shards import shard_troubles
from streamweave_lab.status.splits import splits_of

if TYPE_CHECKING:
    from collections.abc import Iterable

    from streamweave_lab.status.document import ConfigStatus, EventStatus, Status, WorkAhead


# --- A Status as messages ---


def topology(status: Status, url: str | None = None) -> dict[str, Any]:
    """Return what stays the same during a run: its names, in the order of the numbers in a frame.

    `url` is the address of a run in another process.
    """
    return {
        "graph": status.graph,
        "host": status.host,
        "url": url,
        "nodes": [
            {"name": n.name, "kind": n.kind, "role": n.role, "ins": list(n.items_in), "outs": list(n.items_out)}
            for n in status.nodes
        ],
        "edges": [{"source": e.source, "target": e.target, "capacity": e.capacity} for e in status.edges],
    }


def numbers_of(status: Status | Counters) -> Numbers:
    """Return the numbers of all nodes and edges, in the order of a frame."""
    counts: list[float] = []
    clocks: list[float] = []
    for n in status.nodes:
        counts += (or_nan(n.frontier), n.errors, n.late, *n.items_in.values(), *n.items_out.values())
        counts += (n.held, n.dropped, or_nan(n.backlog), or_nan(n.total))
        clocks += (NODE_STATES[n.state], n.run_seconds, n.blocked_seconds)
    for e in status.edges:
        counts += (e.queued, e.capacity, e.peak, e.dropped, e.blocked)
        clocks.append(e.blocked_seconds)
    return Numbers(max((n.newest for n in status.nodes if n.newest is not None), default=nan), counts, clocks)


def frame(status: Status | Counters, numbers: Numbers | None = None) -> bytes:
    """Return all numbers of one moment. Ten nodes with twenty ports and ten edges take 1,512 bytes.

    Numbers that change with time alone are at both ends, so that `without_clocks` can cut them off.
    """
    newest, counts, clocks = numbers or numbers_of(status)
    head = [status.taken_at, status.uptime, status.loop.lag_seconds, or_nan(status.frontier), newest]
    progress = status.progress if isinstance(status, Counters) else progress_of(status)
    tail = [progress.done, or_nan(progress.total), progress.estimated, or_nan(progress.seconds_left)]
    return b"".join([Struct(f"{len(part)}d").pack(*part) for part in (head, counts, clocks, tail)])


def without_clocks(packed: bytes, numbers: Numbers) -> bytes:
    """Return the part of a frame that changes only when something happens."""
    return packed[3 * 8 : 8 * (5 + len(numbers.counts))]


def summary(status: Status | Counters) -> dict[str, Any]:
    """Return the state of the run and other facts that rarely change. Only a Status says how a run ended."""
    drain, kept = status.drain, status.checkpoint
    ended = shards = None
    if not isinstance(status, Counters):
        ended = ending(status)
        if status.shards:
            troubles = [said for _, said, _ in shard_troubles(status, quorum=True)] + hot_shard_warnings(status)
            shards = {"text": shards_text(status), "troubles": troubles}
    return {
        "state": status.state,
        "ready": status.ready,
        "reasons": list(status.reasons),
        "causes": list(status.causes),
        "stale": None if status.stale_seconds is None else int(status.stale_seconds),
        "bottleneck": status.bottleneck,
        "slow_edge": status.bottleneck_edge,
        "slowest": status.bottleneck_node,
        "standstill": status.standstill and status.standstill.model_dump(),
        "waiting": _waiting(waiting_in(status)),
        "to_drain": _to_drain(status.to_drain),
        "holder": status.frontier_held_by,
        "split": status.frontier_split and status.frontier_split.model_dump(exclude={"state"}),
        "in_splits": list(status.splits) if isinstance(status, Counters) else list(splits_of(status)),
        "ends": _ends(status),
        "behind": _behind(status),
        "columns": _columns_notes(status),
        "started": status.started_at,
        "ended": status.ended_at,
        "stall": {"by": status.loop.blocked_by, "longest": status.loop.longest_stall_seconds},
        "kept": kept and {"last": kept.last_id, "from": kept.resumed_from, "problem": kept.problem},
        "ending": ended and asdict(ended),
        "shards": shards,
        "losses": [{"cause": loss.cause, "place": loss.place, "advice": loss.advice} for loss in status.losses],
        "drain": drain and {"phase": drain.phase, "complete": drain.complete, "dropped": drain.dropped},
    }


def _columns_notes(status: Status | Counters) -> Mapping[str, str]:
    if isinstance(status, Counters):
        return status.columns_notes
    return {node.name: node.columns_note for node in status.nodes if node.columns_note}


def _ends(status: Status | Counters) -> dict[str, Any]:
    """Return the server and the guarantee of each source and sink; nothing if none of them has a server."""
    if isinstance(status, Counters):
        servers, deliveries = status.servers, status.deliveries
    else:
        servers = {node.name: node.server for node in status.nodes if node.server}
        deliveries = {node.name: node.delivery for node in status.nodes if node.delivery}
    return {
        name: {
            "server": (server := servers.get(name)) and server.address, "reachable": server and server.is_reachable,
            "guarantee": delivery.guarantee, "why": delivery.why,
        }
        for name, delivery in (deliveries.items() if servers else ())
    }  # fmt: skip


def _behind(status: Status | Counters) -> dict[str, int]:
    """Return the lag of each source in whole seconds, so that the summary rarely changes."""
    splits = status.splits if isinstance(status, Counters) else splits_of(status)
    waits = ((name, longest_wait(each.lags)) for name, each in splits.items())
    return {name: int(seconds) for name, seconds in waits if seconds is not None}


def _waiting(waiting: Waiting | None) -> dict[str, Any] | None:
    if waiting is None:
        return None
    ahead = waiting.ahead
    return {"node": ahead.node, "seconds": round(ahead.seconds), "text": waiting.sentence, "drops": waiting.will_drop}


def _to_drain(ahead: WorkAhead | None) -> dict[str, Any] | None:
    if ahead is None or ahead.seconds < NOTABLE_SECONDS:  # it changes all the time, and nobody needs to know
        return None
    return {"node": ahead.node, "items": ahead.items, "seconds": ceil(ahead.seconds), "enough": enough_seconds(ahead)}


def settings(config: ConfigStatus | None) -> dict[str, Any] | None:
    """Return the active configuration, with a row of name, value and source for each field."""
    if config is None:
        return None
    return {
        "version": config.version,
        "schema": config.schema_version,
        "epoch": config.epoch,
        "sha256": config.sha256,
        "rows": [[name, text(_value(config.values, name)), source] for name, source in config.sources.items()],
        "reloads": config.reloads,
        "successful": config.last_reload_successful,
    }


def events(newest_first: Iterable[EventStatus]) -> list[dict[str, Any]]:
    """Return the events, newest first. Repeated events of a node are one entry, which says how often."""
    entries: dict[Any, dict[str, Any]] = {}
    for i, e in enumerate(newest_first):
        same = (e.event, e.node) if e.node else i
        times = 1 + (e.suppressed or 0)
        if same in entries:
            entries[same]["times"] += times
            continue
        entries[same] = {
            "at": e.at, "event": e.event, "level": e.level, "message": e.message, "error": e.error, "node": e.node,
            "asked": _asked(e), "times": times,
        }  # fmt: skip
    return list(entries.values())


def _asked(event: EventStatus) -> str | None:
    """Return who caused the event, and why, if that is known."""
    why = f"({event.why})" if event.why else ""
    return " ".join(filter(None, (event.by and f"by {event.by}", why))) or None


def text(value: Any) -> str:
    """Return a configured value as short text; strings stay as they are."""
    if isinstance(value, str):
        return value
    try:
        return json.dumps(value, default=show, ensure_ascii=False)
    except (TypeError, ValueError, RecursionError):  # keys that JSON does not allow, or a value that contains itself
        return show(value)


def _value(values: dict[str, Any], name: str) -> Any:
    found: Any = values
    for part in name.split("."):
        found = found[part]
    return found


# --- When to send them ---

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
EVENTS_KEPT = 200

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
        self._is_over = False

    def interval(self, now: float) -> float:
        """Return the seconds until the run should be read again."""
        return FRAME_SECONDS if self.viewers.watching(now) else UNSEEN_SECONDS

    def next_message(self, status: Status | Counters, now: float, numbers: Numbers | None = None) -> Message | None:
        """Return the message to send now, or None. With `numbers`, the status needs no nodes and edges."""
        ended = status.state in ENDED
        if not isinstance(status, Counters) and status.progress is None:  # an older release
            status = status.model_copy(update={"progress": self._meter.follow(status)})
        numbers = numbers or numbers_of(status)
        packed = frame(status, numbers)
        self._note_run(status)
        self._chosen = self.viewers.chosen(now)
        rows = self._rows(status)
        if now - self._kept_at > 0.9 or (ended and not self._is_over):
            self._kept_at = now
            self.history.add(now, packed, self._summary_of(status), reversed(self._unkept.among(status.events)))
        self._note_change(status, without_clocks(packed, numbers), rows, now)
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
        return {**self._news(status), **self._shards.changes(rows)}, [packed]

    def everything(self, status: Status) -> dict[str, Any]:
        """Return what a new page needs: the present state, and the frames of the last ten minutes."""
        self._note_run(status)
        kept, past = self.history.replay()
        return {
            "present": {
                "summary": self._summary_of(status),
                "events": events(status.events)[:EVENTS_KEPT],
                "config": settings(status.config),
                "shards": self._rows(status),
                "past": past,
            },
            "history": b"".join([*kept, frame(status)]),
        }

    def _note_run(self, status: Status | Counters) -> None:
        """Forget the frames of an earlier run, and note the slots of this one and when it is resumed.

        That moment is noted as an uptime, as in frames, because the wall clock of events may be set back.
        """
        if status.started_at != self._started:  # the process was restarted and has a new run
            self._started, self._resumed, self._resumed_at = status.started_at, None, None
            self.history.clear()
            self._shards.forget()
        if not isinstance(status, Counters):
            self._slots = [(node.name, node.slots) for node in status.nodes if node.slots]
        resumed = next((event for event in status.events if event.event == "run.resumed"), None)
        if resumed != self._resumed:
            self._resumed, self._resumed_at = resumed, None if resumed is None else status.uptime

    def _rows(self, status: Status | Counters) -> dict[str, Row]:
        """Return the shards. Those of an ended run have all their nodes, so that pages need not ask for them."""
        if isinstance(status, Counters):
            return {}
        return shard_rows(status, None if status.state in ENDED else self._chosen)

    def _note_change(self, status: Status | Counters, counts: bytes, rows: dict[str, Row], now: float) -> None:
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
            _ends(status),
            _behind(status),
            waiting_in(status),
            _to_drain(status.to_drain),
        )
        if change != self._last_change:
            self._last_change, self._changed_at = change, now

    def _summary_of(self, status: Status | Counters) -> dict[str, Any]:
        return {**summary(status), "resumed": self._resumed_at, "slots": self._slots}

    def _news(self, status: Status | Counters) -> dict[str, Any]:
        """Return everything besides numbers that has changed since the last frame."""
        content: dict[str, Any] = {"frame": True}
        now = self._summary_of(status)
        if now != self._summary:
            self._summary = content["summary"] = now
        if new := self._unsent.among(status.events):
            content["events"] = new
        if (config := _identity(status)) != self._config:
            self._config = config
            content["config"] = settings(status.config)
        return content


def _identity(status: Status | Counters) -> Any:
    """Return what differs between two configurations, or after a reload, without reading all values."""
    config = status.config
    return config and (config.version, config.sha256, config.reloads)
