"""Carry out the buttons of the live console, such as Pause, Drain and Reload.

A button sends `{"do": verb, "id": ...}`. The verb goes to `run.ask`, which returns a future at once. The browser gets
answers with that id and a stage: first "queued", then "done" with the run's report, or "refused" with a reason.

Reloading the configuration takes two presses: "reload-plan" shows the changes, and "reload-apply" applies them.
"""

from __future__ import annotations

from asyncio import AbstractEventLoop
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import asdict, is_dataclass
from typing import Any

from streamweave_lab.config.diff import Change, Plan
from streamweave_lab.engine.protocol import Run
from streamweave_lab.engine.verbs.table import VERBS, VerbRow
from streamweave_lab.errors import ConfigError, IllegalMoveError, StreamweaveError
from streamweave_lab.helpers.actor import acting
from streamweave_lab.helpers.showing import LONGEST_ERROR, show_error, show_text
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.jupyter.frames import text
from streamweave_lab.jupyter.panels.changing import kernel_user
from streamweave_lab.status.findings import USUAL_TIMEOUT
from streamweave_lab.status.losses import losses_text

Answer = dict[str, Any]

_ALREADY = {"pause": "paused", "resume": "running"}
"""The state in which a verb has nothing to do. Pressing its button again is not an error."""
_BUTTON_VERBS = {name for name, row in VERBS.items() if row.has_button}


class ButtonControls:
    """Carries out the requests of a console's buttons. Never waits, because a run in another process may be slow."""

    def __init__(self, run: Run, loop: AbstractEventLoop, answer: Callable[[Answer], None]) -> None:
        self._run = run
        self._loop = loop
        self._answer = answer
        self._handled_ids: set[str] = set()
        self._shown_plan: Plan | None = None
        """The changes that the user was last shown for a reload."""

    def press(self, message: dict[str, Any]) -> None:
        """Pass the request of a button to the run. Can be called from any thread; a repeated message has no effect.

        The page gets two answers with the id of the request: one at once, that it is queued, and later its result.
        """
        verb, press_id = message["do"], str(message["id"])
        if press_id in self._handled_ids:
            return
        self._handled_ids.add(press_id)
        self._answer({"answer": press_id, "verb": verb, "stage": "queued"})
        match verb:
            case "savepoint" | "remove_breakpoint" | "mute" | "unmute" if not hasattr(self._run, verb):
                self._refuse(press_id, verb, f"there is no control {verb!r}")  # a user's own Run may lack it
            case "breakpoint" if not hasattr(self._run, "remove_breakpoint"):  # its `ask` might pause at once
                self._refuse(press_id, verb, "this kind of run has no breakpoints")
            case "breakpoint":
                self._ask(press_id, "pause", self._send_result, when=message.get("when"), at=str(message.get("at")))
            case str() if verb in _BUTTON_VERBS:
                self._ask(press_id, verb, self._send_result, **_arguments(VERBS[verb], message))
            case "reload-plan":
                self._ask(press_id, "plan", self._show_plan)
            case "reload-apply":
                self._ask(press_id, "plan", self._apply_plan)
            case _:
                self._refuse(press_id, str(verb), f"there is no control {verb!r}")

    def _ask(self, press_id: str, verb: Any, then: Callable[[str, str, Future[Any]], None], **kwargs: Any) -> None:
        """Ask the run. When it has answered, call `then(press_id, verb, future)` on the loop."""

        def on_done(future: Future[Any]) -> None:
            soon_on(self._loop, then, press_id, verb, future)

        try:
            # The run's events say who has asked. A mute stays on show, so it names a person.
            with acting(kernel_user() if "incident" in kwargs else "button"):
                asked = self._run.ask(verb, **kwargs)
        except (StreamweaveError, ValueError) as error:
            self._refuse(press_id, verb, show_text(error, LONGEST_ERROR))
        else:
            asked.add_done_callback(on_done)

    def _send_result(self, press_id: str, verb: str, future: Future[Any]) -> None:
        if future.cancelled():
            self._refuse(press_id, verb, "it was cancelled because the run ended first")
        elif (error := future.exception()) is None:
            self._done(press_id, verb, to_jsonable(future.result()))
        elif isinstance(error, IllegalMoveError) and _ALREADY.get(verb) == error.state:
            self._done(press_id, verb, None)
        else:
            self._refuse(press_id, verb, show_text(error, LONGEST_ERROR) or show_error(error))

    def _show_plan(self, press_id: str, _: str, future: Future[Any]) -> None:
        """Answer with the changes that a reload would make, or with what is wrong."""
        error = None if future.cancelled() else future.exception()
        if isinstance(error, ConfigError):
            self._done(
                press_id, "reload-plan", {"source": error.source, "refused": list(error.problems), "changes": []}
            )
            return
        if error is None and not future.cancelled():
            self._shown_plan = future.result()
        self._send_result(press_id, "reload-plan", future)

    def _apply_plan(self, press_id: str, verb: str, future: Future[Any]) -> None:
        """Reload if the changes are still those that were shown; otherwise show the new ones."""
        failed = future.cancelled() or future.exception() is not None
        if self._shown_plan is None or failed or future.result() != self._shown_plan:
            self._show_plan(press_id, verb, future)
        else:
            self._ask(press_id, "reload", self._send_result)

    def _done(self, press_id: str, verb: str, report: Any) -> None:
        self._answer({"answer": press_id, "verb": verb, "stage": "done", "report": report})

    def _refuse(self, press_id: str, verb: str, reason: str) -> None:
        self._answer({"answer": press_id, "verb": verb, "stage": "refused", "reason": reason})


def _arguments(verb: VerbRow, message: dict[str, Any]) -> dict[str, Any]:
    """Return those arguments of a press that the verb takes."""
    timeout = max(0.0, float(message.get("timeout", USUAL_TIMEOUT)))
    offered = {
        "timeout": timeout,
        "items": 1,
        "name": str(message.get("name", "")),
        "incident": str(message.get("incident")),
        "duration": message.get("seconds"),
        "reason": str(message.get("why", "")).strip(),
        "normal": message.get("normal") is True,
    }
    return {name: value for name, value in offered.items() if verb.takes(name)}


def to_jsonable(report: Any) -> Any:
    """Return a report ready for JSON; None unless it is a dataclass. Values of a configuration become text."""
    if not is_dataclass(report) or isinstance(report, type):
        return None
    shown = asdict(report)
    if losses := getattr(report, "losses", ()):
        shown["lost"] = losses_text(losses)
    if "changes" in shown:
        shown["changes"] = [_change(change) for change in report.changes]  # type: ignore[attr-defined]  # it has that field
    return shown


def _change(change: Change) -> dict[str, Any]:
    """Return the change of one field for JSON. It is "live" if it can be applied without a restart."""
    return {"field": change.field, "old": text(change.old), "new": text(change.new), "live": change.live}
