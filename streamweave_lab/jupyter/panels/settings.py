"""The kernel's side of the console's tab Settings: send the form, apply changes, and restore versions."""

from __future__ import annotations

import asyncio
import getpass
import os
from collections import deque
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from streamweave_lab.actor import acting
from streamweave_lab.config.form import Form, problems_by_field, read_entries
from streamweave_lab.config.history import History, Version
from streamweave_lab.errors import ConfigError
from streamweave_lab.jupyter.panels.answering import Result, answer_in_thread
from streamweave_lab.jupyter.panels.settings_reader import reader_of
from streamweave_lab.showing import LONGEST_ERROR, show, show_error, show_text

if TYPE_CHECKING:
    from collections.abc import Callable

    from streamweave_lab.config.diff import Change
    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.engine.reports import Reloaded

_LONGEST_REASON, _LONGEST_VERIFY = 500, 600
"""Characters and seconds, as over HTTP."""


class Settings:
    """Answers the requests of the tab Settings. It does nothing until a page has opened that tab."""

    verbs = frozenset({"settings", "settings-apply", "settings-restore"})

    def __init__(self, run: Run, loop: asyncio.AbstractEventLoop | None, send: Callable[..., None]) -> None:
        self._run: Run | None = run
        self._reader, self._loop, self._send = reader_of(run), loop, send
        self._pressed: deque[str] = deque(maxlen=256)
        self._changing: set[asyncio.Task[None]] = set()
        self._announced: object = None
        """What the pages know of the history; None until one of them asks for the form."""

    def handle(self, message: dict[str, Any]) -> None:
        """Begin to answer a request, without waiting. A change that arrives twice is made once."""
        asked = str(message["id"])
        if message["do"] == "settings":
            if self._announced is None:
                self._announced = self._history_mark()
            answer_in_thread(asked, self._document, self._loop, self._send)
        elif self._run is None or self._loop is None:
            self._send({"answer": asked, "stage": "refused", "reason": "the run has ended"})
        elif asked not in self._pressed:
            self._pressed.append(asked)
            task = self._loop.create_task(self._answer_change(self._run, asked, message))
            self._changing.add(task)
            task.add_done_callback(self._changing.discard)

    def news(self) -> dict[str, Any]:
        """Tell the pages when the history has changed. Those that show the form then ask for it again."""
        if self._announced is None or (mark := self._history_mark()) == self._announced:
            return {}
        self._announced = mark
        return {"settings_changed": True}

    def end(self) -> None:
        """Keep the last settings, and drop the reference to the run."""
        self._reader.keep()
        self._run = None

    def _history_mark(self) -> object:
        run: Any = self._run
        if run is None:
            return None
        if self._reader.is_own:
            return run.history.versions
        status = run.status()
        newest = next((event for event in status.events if event.event.startswith("config.")), None)
        return status.started_at, status.stale_seconds is None, newest

    def _document(self) -> Result:
        read = self._reader.read()
        number = read.status.config.version if read.status.config else 0
        history = [_entry(version) for version in read.versions]
        more = {"version": number, "before": _before(read.versions, number), "history": history, "note": read.note}
        return {"form": asdict(read.form) | more}, []

    async def _answer_change(self, run: Run, asked: str, message: dict[str, Any]) -> None:
        form, answer = Form(), dict[str, Any]()
        try:
            form = (await asyncio.to_thread(self._reader.read)).form
            answer = _outcome(form, await _change(run, form, message))
        except ConfigError as error:
            answer = {"stage": "refused", "problems": problems_by_field(form, error.problems)}
        except Exception as error:
            answer = {"stage": "refused", "reason": show_text(error, LONGEST_ERROR) or show_error(error)}
        self._send({"answer": asked, **answer})


async def _change(run: Run, form: Form, message: dict[str, Any]) -> Reloaded:
    why, verify, config = str(message.get("why", "")).strip(), message.get("verify", 0), run.status().config
    if len(why) > _LONGEST_REASON:
        raise ValueError(f"the reason has {len(why)} characters; shorten it to {_LONGEST_REASON}")
    if not isinstance(verify, int | float) or not 0 <= verify <= _LONGEST_VERIFY:
        raise ValueError(f"the time to verify must be 0 to {_LONGEST_VERIFY} seconds, not {show(verify)}")
    if config is not None and message.get("seen") != config.version:
        raise ValueError(f"version {config.version} has come into force meanwhile; look at it, then try again")
    with acting(_user(), why):
        if message["do"] == "settings-restore":
            return await run.rollback(int(message["version"]), verify=verify)
        return await run.configure(read_entries(form, message["entered"]), verify)


def _user() -> str:
    """Return the owner of the kernel. A kernel cannot know who sits at a page."""
    try:
        return f"{os.environ.get('JUPYTERHUB_USER') or getpass.getuser()} in the console"
    except (KeyError, OSError):  # in a container, a user may have no name
        return "the console"


def _outcome(form: Form, report: Reloaded) -> dict[str, Any]:
    was_applied = report.applied or report.rolled_back or report.epoch is not None
    if not was_applied:
        return {"stage": "refused", "problems": problems_by_field(form, report.refused)}
    return {
        "stage": "done",
        "outcome": "applied" if report.applied else "rolled_back" if report.rolled_back else "failed",
        "version": report.version,
        "verified": report.verified,
        "problems": {"": list(report.refused)},
        "notes": list(report.notes),
    }


def _before(versions: tuple[Version, ...], number: int) -> int | None:
    history = History()
    history.versions = versions
    try:
        return history.before(number)
    except ConfigError:
        return None


def _entry(version: Version) -> dict[str, Any]:
    return {
        "id": version.id,
        "version": version.version,
        "outcome": version.outcome,
        "at": version.at,
        "who": version.who,
        "why": version.why,
        "restores": version.restores,
        "notes": list(version.notes),
        "changes": [_difference(change) for change in version.changes],
    }


def _difference(change: Change) -> list[str]:
    return [change.field, show(change.old).removesuffix(".0"), show(change.new).removesuffix(".0")]
