"""Write the events of runs as JSON lines: `sw.log_to()`, and the log of a service that the command `run` starts.

An event is something that happens to a run, such as "node.failed". A Log observes the events of all runs in this
process. On the thread of the run, it filters them by level and holds back frequent repetitions (RepeatLimiter). It
then queues them for a LogWriter, whose own thread formats them and writes them to the *sink*: a file, stream or
function.

*Items* are the user's data that flows through a run. They may be private, so a log has them only on request.
"""

from __future__ import annotations

import atexit
import json
import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from threading import Lock
from typing import Self

from streamweave_lab.config.model import Config
from streamweave_lab.engine.events.event_log import observe_all
from streamweave_lab.engine.registry import runs
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.ops.logs.journal import for_journal
from streamweave_lab.ops.logs.records import PROFILES, RepeatLimiter, WaitingEvent, current_trace, fields
from streamweave_lab.ops.logs.settings import (
    LEVELS,
    VARIABLE,
    Level,
    LogSettings,
    Profile,
    find_settings,
    parse_settings,
)
from streamweave_lab.ops.logs.sinks import Sink, Stream, open_sink
from streamweave_lab.ops.logs.writer import ROOM, LogWriter
from streamweave_lab.status.document import EventStatus

_RANK_BY_LEVEL = {level: rank for rank, level in enumerate((*LEVELS, "off"))}
"""Orders the levels. "off" is above all others, so that no event reaches it."""

CLOSE_SECONDS = 2.0
"""How long `flush` and `close` wait for the sink by default."""
_END_EVENTS = frozenset({"run.stopped", "run.drained", "run.drain_timed_out", "run.failed"})


def log_to(
    sink: Sink, level: Level = "info", *, profile: Profile = "default", items: bool = False, room: int = ROOM
) -> Log:
    """Write the events of all runs of this process, present and later, to `sink`, one JSON object a line.

    `sink` is a path (appended to), a text stream, or a function that takes a line. It is used on a thread of its own,
    so that no run waits for it. `level` is "debug", "info", "warning" or "error". `profile` names the fields:
    "default" (timestamp, level, target, event, message, graph_id, node_id, port, request_id, trace_id, …), "ecs"
    (Elastic Common Schema) or "otel" (OpenTelemetry's log data model). Programs should read `code`, not `message`: it
    says which case of an event this is, such as "disk_full" of a failure.

    `timestamp` is always the real time. In virtual time, as in `run_to_end()`, `virtual_seconds` is the time of the
    run, from 0 on.

    An event that is repeated often is held back; the next line of its kind says in `suppressed` how often. Items are
    written only with `items=True`, and then as far as the graph's `redact` allows. Without it, errors are named by type
    and place, because their text may quote an item.

    A sink that blocks or fails harms no run. At most `room` lines wait. Lost lines are counted, reported in the log by
    a line `log.lines_lost`, and reported once on stderr. Returns a Log, which can be closed; the end of the process
    closes it too.

    Raises: ValueError for an unknown level or profile; TypeError if `sink` is something else; OSError if the file
    cannot be opened.
    """
    return Log(sink, level, profile=profile, items=items, room=room)


_OPEN_LOGS: list[Log] = []


def flush_logs(seconds: float) -> None:
    """Wait at most `seconds` for each open log to write its queued lines. Call this before a forced exit."""
    for log in _OPEN_LOGS.copy():
        log.flush(seconds)


class Log:
    """Writes events to one sink until it is closed. A context manager; calling the log closes it too.

    Lines that the sink refuses, or for which `room` is not enough, are counted in `lost`. A line `log.lines_lost` shows
    where they are missing.
    """

    def __init__(
        self,
        sink: Sink,
        level: str = "info",
        *,
        profile: str = "default",
        items: bool = False,
        room: int = ROOM,
        follows: bool = False,
    ) -> None:
        """Begin to write. With `follows`, the level is that of the run's configuration, also after a reload."""
        if profile not in PROFILES:
            raise ValueError(f"{profile!r} is not a log profile; use one of {', '.join(PROFILES)}")
        self.level = level
        self.sink = sink
        """The sink, as it was given."""
        self._rename_fields = PROFILES[profile]
        self._writes_items = items
        self._follows_config = follows
        self._closed = False
        self._limiter = RepeatLimiter()
        self._lock = Lock()  # guards the limiter
        self._sink = open_sink(sink)
        self._writer: LogWriter[WaitingEvent] = LogWriter(
            self._sink.name,
            write=self._write,
            make_loss_record=_loss_record,
            on_idle=self._write_due,
            on_end=self._sink.close,
            room=room,
        )
        self._stop_observing = observe_all(self._on_event)
        atexit.register(self.close)
        _OPEN_LOGS.append(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def level(self) -> str:
        """The lowest level that is written: "debug", "info", "warning", "error", or "off". You may set it any time."""
        return self._level

    @level.setter
    def level(self, level: str) -> None:
        if level not in _RANK_BY_LEVEL:
            raise ValueError(f"{level!r} is not a level; use one of {', '.join(LEVELS)}")
        self._level = level
        self._lowest_rank = _RANK_BY_LEVEL[level]

    def __repr__(self) -> str:
        sink = self.sink
        if isinstance(sink, str | os.PathLike):
            destination = os.fspath(sink)
        else:
            destination = getattr(sink, "name", None) or repr(sink)
        remark = ""
        if self._closed:
            remark = ", closed"
        elif self.lost:
            remark = f", {how_many(self.lost, 'line')} lost"
        return f"<Log of {self._level} and above to {destination}{remark}>"

    @property
    def lost(self) -> int:
        """How many lines the sink refused, or had no room while the sink was slow."""
        return self._writer.lost

    def flush(self, timeout: Duration = CLOSE_SECONDS) -> bool:
        """Wait until all events so far are written. Return False if that takes more than `timeout` seconds."""
        timeout = seconds_if_duration("flush", "timeout", timeout)
        return self._writer.flush(timeout)

    def close(self, timeout: Duration = CLOSE_SECONDS) -> None:
        """Write what is left, also events that were held back, and close the file if this log opened it.

        Waits at most `timeout` seconds; stderr says how many lines a stuck sink has not taken by then. The end of the
        process closes the log too. Safe to call twice.
        """
        timeout = seconds_if_duration("close", "timeout", timeout)
        atexit.unregister(self.close)
        with suppress(ValueError):
            _OPEN_LOGS.remove(self)
        self._closed = True
        self._stop_observing()
        with self._lock:
            self._put_all(self._limiter.take_pending(graph=None))
        self._writer.close(timeout)

    __call__ = close

    def _on_event(self, graph: str, event: EventStatus, at: float) -> None:
        """Queue an event that happened at wall time `at`. Several runs may call this at once, from their threads."""
        with self._lock:
            if event.event in _END_EVENTS:
                self._put_all(self._limiter.take_pending(graph))
            if self._follows_config and event.event.startswith("config."):
                self._follow_config(graph)
            if _RANK_BY_LEVEL[event.level] < self._lowest_rank:
                return
            record = self._limiter.admit(
                WaitingEvent(graph, event, at, suppressed=event.suppressed or 0, trace=current_trace())
            )
            if record is not None:
                self._writer.put(record)

    def _follow_config(self, graph: str) -> None:
        """Take the level from the run's present configuration, if that has a log section."""
        run = runs().get(graph)
        settings = find_settings(run.config) if run is not None else None
        if settings is not None:
            self.level = settings.level

    def _put_all(self, records: list[WaitingEvent]) -> None:
        for record in records:
            self._writer.put(record)

    # --- On the writer's thread ---

    def _write(self, record: WaitingEvent) -> None:
        line = json.dumps(self._rename_fields(fields(record, items=self._writes_items)), default=repr)
        self._sink.write(for_journal(line, record.event.level) if self.sink is sys.stderr else line)

    def _write_due(self) -> None:
        """Write events that were held back and have not come again for a while."""
        with self._lock:
            self._put_all(self._limiter.take_due(SYSTEM_CLOCK.wall()))


def _loss_record(lines: int) -> WaitingEvent:
    """Return the record that stands in the log where so many lines are missing."""
    message = f"{how_many(lines, 'line')} missing here: there was no room, or the sink refused"
    event = EventStatus(at=SYSTEM_CLOCK.wall(), event="log.lines_lost", level="warning", message=message)
    return WaitingEvent(None, event, event.at, lost=lines)


def from_environment(
    default: Stream | None, environ: Mapping[str, str] = os.environ, *, source: str = f"environment {VARIABLE}"
) -> Log | None:
    """Return the Log that STREAMWEAVE_LOG asks for, as LEVEL[,PROFILE][,items][:PATH].

    Without a path, the log writes to the stream `default`. Return None if the variable is "off" or not set, if there is
    neither a path nor a stream, and in a Jupyter kernel. `source` tells errors where the setting came from.

    Raises: ConfigError if the variable is wrong or the file cannot be opened.
    """
    return _open_log(parse_settings(environ.get(VARIABLE, "off"), source), default, source)


def service_log(
    config: Config | None,
    default: Stream | None,
    environ: Mapping[str, str] = os.environ,
    *,
    source: str = f"environment {VARIABLE}",
) -> Log | None:
    """Return the Log of a service: from STREAMWEAVE_LOG, else from the log section of its configuration, else None.

    A reload may change the level in that section. Raises: ConfigError as `from_environment`.
    """
    settings = find_settings(config)
    if settings is None or VARIABLE in environ:
        return from_environment(default, environ, source=source)
    return _open_log(settings, default, f"{type(config).__name__}: log", follows=True)


def _open_log(settings: LogSettings, default: Stream | None, source: str, *, follows: bool = False) -> Log | None:
    if in_kernel():
        return None
    if settings.level == "off" and not follows:  # one that follows the configuration may be turned on by a reload
        return None
    sink = settings.path or default
    if sink is None:
        return None
    try:
        return Log(sink, settings.level, profile=settings.profile, items=settings.items, follows=follows)
    except OSError as error:
        raise ConfigError(source, (str(error),)) from error
