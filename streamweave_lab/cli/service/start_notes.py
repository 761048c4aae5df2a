"""Leave word in the log and in the record that a service starts, and why it could not.

Without that, a process that dies before its run begins would leave the end of the one before as the last word.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from threading import Thread
from typing import Any, Self

from streamweave_lab.cli.errors import as_cli_options
from streamweave_lab.cli.service.early_signals import EndedBySignal
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.model import Config
from streamweave_lab.engine.events.event_log import announce, observe_all
from streamweave_lab.errors import ConfigError, StreamweaveError
from streamweave_lab.ops.logs.logs import service_log
from streamweave_lab.ops.logs.settings import VARIABLE
from streamweave_lab.recording.starts import StartNote
from streamweave_lab.recording.writer import LAST_SECONDS
from streamweave_lab.showing import show_text
from streamweave_lab.state.find_store import as_store
from streamweave_lab.state.record_storage import shelf_of
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.ending import how_told

_LONGEST_REASON = 1000


class StartNotes:
    """A block around all of `streamweave-lab run`. It does nothing without a store, and never fails the command."""

    def __init__(self, place: str | None, *, records: bool) -> None:
        self._place, self._records = place, records
        self._graph, self._is_logged = "", False
        self._config: Config | None = None
        self._note: StartNote | None = None
        self._is_stuck = self._has_started = False
        self._end: EventStatus | None = None
        self._failure = ""

    def __enter__(self) -> Self:
        self._log_start()
        self._in_record(StartNote.begin)
        self._stop_observing = observe_all(self._hear)
        return self

    def loaded(self, graph: str, config: Config | None) -> None:
        """Note the graph, and its configuration, which may turn the log on. Call this before the log is opened."""
        self._graph, self._config = graph, config
        self._log_start()
        self._in_record(partial(StartNote.update, graph=graph))

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        self._stop_observing()
        if self._end is not None:
            how = how_told(self._end.event, self._end.cause)
            if how == "failed" and not self._has_started:
                self._log("run.refused", "error", as_cli_options(self._end.message))
            self._conclude("refused" if how == "failed" else how, self._failure or self._end.message)
        elif isinstance(error, EndedBySignal):
            self._log("run.stopped", "info", "a signal came before the run began", cause="not_begun")
            self._conclude("stopped", "was stopped by a signal before it began")
        elif error is not None and not self._has_started:
            # Only these are printed as they are. The text of another error may have anything in it.
            why = as_cli_options(str(error)) if isinstance(error, StreamweaveError | OSError) else type(error).__name__
            self._log("run.refused", "error", show_text(why, _LONGEST_REASON))
            self._conclude("refused", why)

    def _hear(self, graph: str, event: EventStatus, _at: float) -> None:
        if graph != self._graph:
            return
        self._has_started |= event.event == "run.started"
        if event.event == "node.failed":
            self._has_started |= event.item is not None  # on workers, an item may come before that event
            self._failure = event.message
        if self._end is None and how_told(event.event, event.cause):
            self._end = event

    def _conclude(self, how: str | None, why: str) -> None:
        if "is using this store" in why:  # the other run goes on, and its end will be the last word
            self._in_record(StartNote.withdraw)
        else:
            self._in_record(partial(StartNote.update, how=how, summary=show_text(why, _LONGEST_REASON)))

    def _log_start(self) -> None:
        self._is_logged = self._is_logged or self._log("run.starting", "info", f"process {os.getpid()} starts")

    def _log(self, event: str, level: Any, message: str, **fields: Any) -> bool:
        """Write one event and wait for it, while the log of the run is not open. Return whether there is a log."""
        in_terminal = sys.stderr.isatty() and VARIABLE not in os.environ
        with suppress(ConfigError):  # the command reports a wrong log itself
            if self._place is not None and (log := service_log(self._config, None if in_terminal else sys.stderr)):
                log._writer.reports_failure = False  # the log of the run does that, once
                with log:
                    at = SYSTEM_CLOCK.wall()
                    announce(self._graph, EventStatus(at=at, event=event, level=level, message=message, **fields))
                return True
        return False

    def _in_record(self, write: Callable[[StartNote], None]) -> None:
        """Change the note in a thread, because a store that hangs must not hold up the start."""
        if self._place is None or not self._records or self._is_stuck:
            return
        thread = Thread(target=self._write, args=(self._place, write), name="streamweave start note", daemon=True)
        with suppress(RuntimeError):  # the system allows no more threads
            thread.start()
            thread.join(LAST_SECONDS)
        self._is_stuck = thread.is_alive()

    def _write(self, place: str, write: Callable[[StartNote], None]) -> None:
        with suppress(Exception):  # the command reports what is wrong with its store
            if self._note is None and (shelf := shelf_of(as_store(place, must_exist=True))) is not None:
                self._note = StartNote(shelf)
            if self._note is not None:
                try:
                    write(self._note)
                finally:
                    self._note.close()
