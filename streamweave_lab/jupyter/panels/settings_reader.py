"""Read the settings of a run, for the console's tab Settings and for its report, also after the run has ended.

The *form* describes each setting: its value, limits and choices. The *versions* are the history of changes. A run in
this process has both at hand. A run in another process is asked for them. If neither works, the form is guessed from
the values in the run's Status. The arguments of nodes that can be tuned always come from the Status.
"""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from streamweave_lab.config.form import Form, form_of, guess_form
from streamweave_lab.config.history import Version
from streamweave_lab.config.model import Config
from streamweave_lab.config.tuning_form import with_tuning
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.protocol import Run
from streamweave_lab.engine.questions.incidents import IncidentsQuestion
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.errors import RemoteError
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.incidents.incident import IncidentStatus

_OLD_RELEASE_NOTE = (
    "The process has an older version, which sends no limits, choices or descriptions. It still checks each change."
)
_REMOTE_SECONDS = 10.0


@dataclass(frozen=True)
class SettingsReading:
    """A run and its settings at one moment. Secrets are masked."""

    status: Status
    form: Form
    versions: tuple[Version, ...] = ()
    """Newest first."""
    note: str = ""
    """What is missing, and why."""
    incidents: Sequence[IncidentStatus] = ()
    """With the ended ones. Only a report has them."""
    edits: Sequence[EventStatus] = ()
    """The events of the last week that have changed settings or code. Only a report has them."""


class SettingsReader:
    """Reads one run, without keeping it alive."""

    def __init__(self, run: Run) -> None:
        self.run: weakref.ref[Any] = weakref.ref(run)
        self.is_own = isinstance(run, BaseRun)
        """Whether the run has its configuration, if any, and its history in this process."""
        self._is_remote = hasattr(run, "_settings")  # the coroutine by which an attached run asks its process
        self._config: Config | None = None
        self._versions: tuple[Version, ...] = ()
        self.remember()

    def remember(self) -> None:
        """Keep what can be read without waiting, for the time when the run is gone."""
        if (run := self.run()) is not None:
            self._status: Status = run.status()
            if self.is_own:
                self._config, self._versions = run.config, run.history.versions

    def read(self) -> SettingsReading:
        """Return the run as it is now. This waits up to 10 s for another process; the note says if that failed."""
        self.remember()
        status = self._status
        form, note = self._form_of_config(status)
        sources = {} if status.config is None else status.config.sources
        return SettingsReading(status, with_tuning(form, status.tunable, sources), self._versions, note)

    def read_for_report(self) -> SettingsReading:
        """Return the same as `read`, with all incidents and edits if the run can tell them. Each may take 10 s."""
        reading, run = self.read(), self.run()
        is_stale = reading.status.stale_seconds is not None
        if run is None or (self._is_remote and (is_stale or asyncio._get_running_loop() is run.loop)):
            return reading
        with suppress(RemoteError, TimeoutError):  # its process is gone, or has an older release
            if not is_stale:
                reading = replace(reading, incidents=ask_run(run, IncidentsQuestion()).result(_REMOTE_SECONDS))
            if archive := getattr(run, "_archive", lambda: None)():  # a user's own Run has none
                reading = replace(reading, edits=archive.timeline().result(_REMOTE_SECONDS).edits)
        return reading

    def _form_of_config(self, status: Status) -> tuple[Form, str]:
        """Return the form without the arguments of nodes, and a note on what is missing."""
        config = status.config
        if config is None:  # the run has no settings, and was never tuned
            return Form(), ""
        if self._config is not None:
            return form_of(self._config), ""
        form = None
        try:
            form, self._versions = self._ask_process()
            note = "" if form else _OLD_RELEASE_NOTE
        except RemoteError as error:
            note = f"The history is {'the last one known' if self._versions else 'not known'}: {error}."
        # The Status of an older release does not say which fields are `live` (can change during the run), so all are
        # offered. `sources` has an entry for each field: where its value comes from.
        live = config.live if "live" in config.model_fields_set else config.sources
        return form or guess_form(config.values, config.sources, live), note

    def _ask_process(self) -> tuple[Form | None, tuple[Version, ...]]:
        """Fetch the form and versions from another process. An older release sends no form. Raises: RemoteError."""
        run = self.run()
        if not self._is_remote:
            raise RemoteError("only the Status of the run was kept")
        if run is None or self._status.stale_seconds is not None:  # set while the process is silent
            raise RemoteError("the process of the run does not answer")
        if asyncio._get_running_loop() is run.loop:  # waiting here would block the loop that must answer
            raise RemoteError("a callback of a remote run cannot wait for its process; use another thread")
        future = asyncio.run_coroutine_threadsafe(run._settings(), run.loop)
        try:
            form, history = future.result(_REMOTE_SECONDS)
        except TimeoutError:
            future.cancel()
            raise RemoteError("the process of the run does not answer in time") from None
        return form, history.versions


_READERS: weakref.WeakKeyDictionary[Run, SettingsReader] = weakref.WeakKeyDictionary()


def reader_of(run: Run) -> SettingsReader:
    """Return the one reader of a run, so that a report has the history that the console saw before a process died."""
    if run not in _READERS:
        _READERS[run] = SettingsReader(run)
    return _READERS[run]
