"""Write down that `streamweave-lab run` is starting and, if it fails before its run begins, why.

A run reports on itself in two places: the JSON log, and the "record", its history in the checkpoint store, which
`report` and `diagnose` read. But a process may die earlier, while it imports the graph or reads the configuration. Both
places would then show only the end of the previous run. So the command logs its start, and keeps a `StartNote` in the
record, which it updates with the graph's name and with the outcome.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from threading import Thread
from typing import Any, Self

from streamweave_lab.cli.errors import as_cli_options
from streamweave_lab.cli.load_graph import print_warning
from streamweave_lab.cli.service.early_signals import EndedBySignal
from streamweave_lab.config.model import Config
from streamweave_lab.engine.events.event_log import announce, observe_all
from streamweave_lab.errors import ConfigError, StreamweaveError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show_text
from streamweave_lab.ops.logs.logs import service_log
from streamweave_lab.ops.logs.settings import VARIABLE
from streamweave_lab.recording.starts import StartNote
from streamweave_lab.recording.writer import LAST_SECONDS
from streamweave_lab.state.find_store import as_store
from streamweave_lab.state.outages import problem_code
from streamweave_lab.state.record_storage import record_storage_of
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.ending import end_of_event

_MAX_REASON_LENGTH = 1000


class StartNotes:
    """A context manager around the whole command. It does nothing without a store, and never fails the command."""

    def __init__(self, place: str | None, *, records: bool) -> None:
        self._store_path = place
        """The path or URL of the store; None without one."""
        self._records = records
        """False with `--record off`; then only the log is written."""
        self._graph = ""
        """The name of the graph; "" until it is loaded."""
        self._config: Config | None = None
        self._start_is_logged = False
        self._note: StartNote | None = None
        self._store_hangs = False
        """Whether a write to the store has not returned in time. No further one is tried then."""
        self._has_started = False
        """Whether the run has begun its work."""
        self._end_event: EventStatus | None = None
        """The event with which the run ended."""
        self._failure = ""
        """The message of the last failure of a node."""

    def __enter__(self) -> Self:
        self._log_start()
        self._update_note(StartNote.begin)
        self._stop_observing = observe_all(self._on_event)
        return self

    def warn(self, message: str) -> None:
        """Give a warning about the graph's files: in the log, or else on stderr."""
        if not self._log("run.incomplete", "warning", message):
            print_warning(message)

    def loaded(self, graph: str, config: Config | None) -> None:
        """Note the graph, and its configuration, which may turn the log on. Call this before the log is opened."""
        self._graph, self._config = graph, config
        self._log_start()
        self._update_note(partial(StartNote.update, graph=graph))

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        self._stop_observing()
        if self._end_event is not None:
            how = end_of_event(self._end_event.event, self._end_event.cause)  # a word such as "failed" or "stopped"
            code = self._end_event.code if how == "failed" else ""
            if how == "failed" and not self._has_started:
                self._log("run.refused", "error", as_cli_options(self._end_event.message), code=code)
            self._conclude("refused" if how == "failed" else how, self._failure or self._end_event.message, code)
        elif isinstance(error, EndedBySignal):
            self._log("run.stopped", "info", "a signal came before the run began", cause="not_begun")
            self._conclude("stopped", "was stopped by a signal before it began")
        elif error is not None and not self._has_started:
            # The text of any other error may contain a secret, so only its type is written.
            why = as_cli_options(str(error)) if isinstance(error, StreamweaveError | OSError) else type(error).__name__
            self._log("run.refused", "error", show_text(why, _MAX_REASON_LENGTH), code=problem_code(error))
            self._conclude("refused", why, problem_code(error))

    def _on_event(self, graph: str, event: EventStatus, _at: float) -> None:
        """Follow the events of our run, to learn whether it began and how it ended."""
        if graph != self._graph:
            return
        if event.event == "run.started":
            self._has_started = True
        if event.event == "node.failed":
            if event.item is not None:  # on workers, a failing item may be reported before "run.started"
                self._has_started = True
            self._failure = event.message
        if self._end_event is None and end_of_event(event.event, event.cause):  # None for events that do not end a run
            self._end_event = event

    def _conclude(self, how: str | None, why: str, code: str | None = "") -> None:
        """Write the outcome of the start into the note, or remove the note if another process has the store.

        A run that has begun its own record has deleted the note, and then this changes nothing.
        """
        if code == "store_held":  # another process runs this graph, and the record must describe that one
            self._update_note(StartNote.withdraw)
        else:
            self._update_note(
                partial(StartNote.update, how=how, summary=show_text(why, _MAX_REASON_LENGTH), problem_code=code)
            )

    def _log_start(self) -> None:
        """Log the start, unless that is done. It may succeed only once the configuration has turned the log on."""
        if not self._start_is_logged:
            self._start_is_logged = self._log("run.starting", "info", f"process {os.getpid()} starts")

    def _log(self, event: str, level: Any, message: str, **fields: Any) -> bool:
        """Open the log, write one event and close it again. Return False if there is no store or no log."""
        is_opt_in = sys.stderr.isatty() and VARIABLE not in os.environ  # VARIABLE is STREAMWEAVE_LOG
        default_stream = None if is_opt_in else sys.stderr  # in a terminal, JSON lines must be asked for
        if self._store_path is None:
            return False
        with suppress(ConfigError):  # the command reports wrong log settings itself
            if log := service_log(self._config, default_stream):
                log._writer.reports_failure = False  # if the log cannot be written, the run's own log says so, once
                with log:
                    at = SYSTEM_CLOCK.wall()
                    # The open log listens to announced events, and writes them.
                    announce(self._graph, EventStatus(at=at, event=event, level=level, message=message, **fields))
                return True
        return False

    def _update_note(self, write: Callable[[StartNote], None]) -> None:
        """Change the note in a thread, because a store that hangs must not hold up the start."""
        if self._store_path is None or not self._records or self._store_hangs:
            return
        thread = Thread(target=self._write, args=(self._store_path, write), name="streamweave start note", daemon=True)
        with suppress(RuntimeError):  # the system allows no more threads
            thread.start()
            thread.join(timeout=LAST_SECONDS)
        self._store_hangs = thread.is_alive()

    def _write(self, place: str, write: Callable[[StartNote], None]) -> None:
        """Open the note in the store at `place`, and call `write` with it. All errors are ignored."""
        with suppress(Exception):  # the command reports what is wrong with its store
            if self._note is None:
                record_storage = record_storage_of(as_store(place, must_exist=True))
                if record_storage is not None:  # else this store keeps no record
                    self._note = StartNote(record_storage)
            if self._note is not None:
                with closing(self._note):
                    write(self._note)
