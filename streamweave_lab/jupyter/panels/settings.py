"""The kernel's side of the console's tab Settings: send the form, preview and apply changes, and restore versions.

Each change of a run's configuration is a numbered *version* in its history. After a change, the run is watched for
`verify` seconds, and rolled back if it does worse. The console calls `handle` with the requests named in `verbs`,
`updates` before each refresh of its browser pages, and `end` when the run has ended.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Container
from dataclasses import asdict
from functools import partial
from typing import Any

from streamweave_lab.config.diff import Change
from streamweave_lab.config.form import Form, problems_by_field, read_entries
from streamweave_lab.config.history import History, Version
from streamweave_lab.config.tuning import node_and_argument
from streamweave_lab.config.tuning_form import argument_text
from streamweave_lab.engine.events.item_cells import ItemCell
from streamweave_lab.engine.previewing.answer import Preview
from streamweave_lab.engine.protocol import Run
from streamweave_lab.engine.questions.base import adapter
from streamweave_lab.engine.reports import Reloaded
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.showing import show
from streamweave_lab.jupyter.panels.answering import Result, answer_in_thread
from streamweave_lab.jupyter.panels.changing import PageChanges
from streamweave_lab.jupyter.panels.settings_reader import reader_of

_MAX_VERIFY_SECONDS = 600
"""The same limit as over HTTP."""


class SettingsPanel:
    """Answers the requests of the tab Settings. It does nothing until a page has opened that tab."""

    verbs = frozenset({"settings", "settings-preview", "settings-apply", "settings-restore"})

    def __init__(self, run: Run, loop: asyncio.AbstractEventLoop | None, send: Callable[..., None]) -> None:
        self._run: Run | None = run
        self._reader = reader_of(run)
        """Reads the form and the history; for a run in another process, that blocks."""
        self._loop = loop
        self._send = send
        self._changes = PageChanges(loop, send)
        self._announced: object = None
        """The fingerprint of the history that the pages know; None until one of them asks for the form."""

    def handle(self, message: dict[str, Any]) -> None:
        """Begin to answer a request, without waiting. A change that arrives twice is made once."""
        request_id = str(message["id"])
        if message["do"] == "settings":
            if self._announced is None:
                self._announced = self._history_fingerprint()
            answer_in_thread(request_id, self._form_answer, self._loop, self._send)
        else:
            self._changes.begin(request_id, str(message.get("why", "")), partial(self._carry_out, self._run, message))

    def updates(self) -> dict[str, Any]:
        """Tell the pages when the history has changed. Those that show the form then ask for it again."""
        if self._announced is None or (fingerprint := self._history_fingerprint()) == self._announced:
            return {}
        self._announced = fingerprint
        return {"settings_changed": True}

    def end(self) -> None:
        """Keep the last settings, and drop the reference to the run."""
        self._reader.remember()
        self._changes.end()
        self._run = None

    def _history_fingerprint(self) -> object:
        """Return a value that changes when the history does, without asking another process."""
        run: Any = self._run
        if run is None:
            return None
        if self._reader.is_own:  # the configuration is in this process
            return run.history.versions
        status = run.status()
        newest = next((event for event in status.events if event.event.startswith("config.")), None)
        is_answering = status.stale_seconds is None
        return status.started_at, is_answering, newest

    def _form_answer(self) -> Result:
        """Return the answer with the form, the present version, the one that Undo restores, and the history."""
        read = self._reader.read()
        number = read.status.config.version if read.status.config else 1  # its first change makes version 2
        arguments = {each.name for each in read.form.settings if each.node}
        history = [_history_entry(version, arguments) for version in read.versions]
        more = {"version": number, "before": _undo_target(read.versions, number), "history": history, "note": read.note}
        return {"form": asdict(read.form) | more}, []  # no binary buffers

    async def _carry_out(self, run: Any, message: dict[str, Any]) -> dict[str, Any]:
        """Make or preview the requested change, and return its outcome or what is wrong with its values."""
        form = Form()
        try:
            form = (await asyncio.to_thread(self._reader.read)).form
            if message["do"] == "settings-preview":
                preview = await run.preview(read_entries(form, message["entered"]), calls=message.get("calls") is True)
                return {"stage": "done", "preview": _preview_entry(preview)}
            return _outcome(form, await _change(run, form, message))
        except ConfigError as error:
            return {"stage": "refused", "problems": problems_by_field(form, error._with_fields)}


async def _change(run: Run, form: Form, message: dict[str, Any]) -> Reloaded:
    """Check a request, and apply its entries or restore its version. "seen" is the version that the page showed."""
    verify = message.get("verify", 0)
    config = run.status().config
    if not isinstance(verify, int | float) or not 0 <= verify <= _MAX_VERIFY_SECONDS:
        raise ValueError(f"the time to verify must be 0 to {_MAX_VERIFY_SECONDS} seconds, not {show(verify)}")
    if config is not None and message.get("seen") != config.version:
        raise ValueError(f"version {config.version} has come into force meanwhile; look at it, then try again")
    if message["do"] == "settings-restore":
        return await run.rollback(int(message["version"]), verify=verify)
    return await run.configure(read_entries(form, message["entered"]), verify)


def _outcome(form: Form, report: Reloaded) -> dict[str, Any]:
    """Return the answer to a change. Problems are listed by field, and under "" if they belong to none."""
    if report.applied:
        outcome = "applied"
    elif report.rolled_back:
        outcome = "rolled_back"
    elif report.epoch is not None:  # the change was sent into the graph, but did not succeed
        outcome = "failed"
    else:
        return {"stage": "refused", "problems": problems_by_field(form, report.refused, report.refused_fields)}
    return {
        "stage": "done",
        "outcome": outcome,
        "version": report.version,
        "verified": report.verified,
        "problems": {"": list(report.refused)},
        "notes": list(report.notes),
    }


def _preview_entry(preview: Preview) -> Any:
    """Return a preview for the page, which reads the fields of a cell by name."""
    entry = adapter(Preview).dump_python(preview, mode="json")
    for rows in (rows for sink in entry["sinks"].values() for rows in sink["rows"].values()):
        for row in rows["first"]:
            row["cells"] = [ItemCell(*cell)._asdict() for cell in row["cells"]]
    return entry


def _undo_target(versions: tuple[Version, ...], number: int) -> int | None:
    """Return the version to which Undo goes back from version `number`, or None."""
    history = History()
    history.versions = versions
    try:
        return history.before(number)
    except ConfigError:
        return None


def _history_entry(version: Version, arguments: Container[str]) -> dict[str, Any]:
    """Return a version for the page. `arguments` are the names of the fields that are arguments of nodes."""
    return {
        "id": version.id,
        "version": version.version,
        "outcome": version.outcome,
        "at": version.at,
        "who": version.who,
        "why": version.why,
        "restores": version.restores,
        "notes": list(version.notes),
        "changes": [_difference(change, change.field in arguments) for change in version.changes],
    }


def _difference(change: Change, is_argument: bool) -> list[str]:
    """Return the field, its old value and its new value as text, with 5.0 shown as 5."""
    values = (change.old, change.new)
    if is_argument and all(isinstance(value, int | float | None) for value in values):  # a refused one may be anything
        _, argument = node_and_argument(change.field)
        return [change.field, *(argument_text(argument, value) or "not set" for value in values)]
    return [change.field, show(change.old).removesuffix(".0"), show(change.new).removesuffix(".0")]
