"""The live console: a widget that shows one run and has buttons to control it."""

from __future__ import annotations

import asyncio
from contextlib import contextmanager
from dataclasses import asdict, is_dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

import traitlets

from streamweave_lab.actor import acting
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.readings.build_status import read_summary
from streamweave_lab.engine.readings.frame_numbers import NumberReader
from streamweave_lab.engine.readings.read_losses import RUNS_WITH_CONSOLES
from streamweave_lab.engine.replacing.notebook_edits import edited_nodes
from streamweave_lab.errors import ConfigError, IllegalMoveError, StreamweaveError
from streamweave_lab.jupyter import assets, frames
from streamweave_lab.jupyter.base_widget import HearingWidget
from streamweave_lab.jupyter.feed import Feed, Message
from streamweave_lab.jupyter.findings import USUAL_TIMEOUT
from streamweave_lab.jupyter.following import fetch_past, next_run, on_successor
from streamweave_lab.jupyter.frames import text
from streamweave_lab.jupyter.opened_record import OpenedRecord
from streamweave_lab.jupyter.panels.drawer import DrawerService
from streamweave_lab.jupyter.panels.questions import QuestionService
from streamweave_lab.jupyter.panels.settings import Settings
from streamweave_lab.jupyter.report.service import Reports
from streamweave_lab.jupyter.static_view import WIDGET, static_view
from streamweave_lab.showing import LONGEST_ERROR, show_error, show_text
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.losses import (
    losses_text,
)

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping
    from concurrent.futures import Future

    from streamweave_lab.config.diff import Change, Plan
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.status.document import Status


class Service(Protocol):
    """Answers some requests of the pages. It is made of the run, the loop, and the function that sends to the pages."""

    @property
    def verbs(self) -> frozenset[str]:
        """The requests that it answers."""

    def handle(self, message: dict[str, Any]) -> None:
        """Answer a request. Called on the loop, if there is one."""

    def news(self) -> dict[str, Any]:
        """Return what the next message should tell the pages. Called only while a page watches."""

    def end(self) -> None:
        """Drop the reference to the run, which has ended, and answer from what is kept."""


_SERVICES: tuple[Callable[..., Service], ...] = (DrawerService, QuestionService, Settings)

# --- The widget ---

_REPORT_SECONDS = 0.02
"""How often an ended run is asked whether its report is ready."""


class Console(HearingWidget):
    """The live console of one run. Make one with `streamweave_lab.console(run)`, or by showing a run in a notebook.

    It reads the run from the moment a page first has it until the run has ended. It then goes on with a run that
    resumes from the state of this one, and that of an attached run with the next process at the same address.
    """

    _esm = assets.module()
    _css = assets.style()

    topology = traitlets.Dict().tag(sync=True)
    """What stays the same during the run; sent once."""
    present = traitlets.Dict().tag(sync=True)
    """The state, events and configuration. A new page gets them from the run; they are set here when it has ended."""
    history = traitlets.Bytes(b"").tag(sync=True)
    """The frames of the last ten minutes, handled like `present`."""

    def __init__(self, run: Run) -> None:
        self._run: Run | None = run
        self._last = status = run.status()
        self._feed = run._feed if isinstance(run, OpenedRecord) else Feed()
        self._fetching: asyncio.Task[None] | None = None
        self._past_for: tuple[float, bool] | None = None
        """When the past was last asked for: the start of the run, and whether it knew the run before."""
        self._edits: Mapping[str, str] = {}
        self._has_moved_on = False
        """Whether it shows a successor of the run that it was made for."""
        self._timer: asyncio.TimerHandle | None = None
        self._loop = _loop_for(run)
        self._text = f"console of run {run.name!r}"
        super().__init__(topology=frames.topology(status, getattr(run, "url", None)), **self._feed.everything(status))
        self._serve_for(run)
        RUNS_WITH_CONSOLES.add(run)
        self.on_msg(self._on_message)
        if self._loop is None or status.state in ENDED or self._feed.recorded:
            self._release()
        else:
            run.on_end(self._on_end)

    def _serve_for(self, run: Run) -> None:
        self._run = run
        self._reader = NumberReader(run.execution) if isinstance(run, LocalRun) else None
        on_successor(run, self._on_successor)
        self._controls = None if self._loop is None else Controls(run, self._loop, self.send)
        self._services = [make(run, self._loop, self._send_to_pages) for make in _SERVICES]
        self._services.append(Reports(run, self._loop, self._send_to_pages, self._feed))

    def __repr__(self) -> str:
        return f"<{self._text}>"

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        data: dict[str, Any] = {"text/plain": repr(self), "text/html": static_view(self.status())}
        data[WIDGET] = {"version_major": 2, "version_minor": 0, "model_id": self.model_id}
        return data, {}

    def get_state(self, key: Any = None, drop_defaults: bool = False) -> dict[str, Any]:
        """Return the state of the widget. A new page asks for all of it, and gets the present state of the run."""
        state: dict[str, Any] = super().get_state(key, drop_defaults)
        return state | self._feed.everything(self.status()) if key is None else state

    def _send_to_pages(self, content: dict[str, Any], buffers: list[bytes] | None = None) -> None:
        self.send(content, buffers)

    def status(self) -> Status:
        """Return the Status that the console shows, also after the end of the run. From any thread."""
        return self._last if self._run is None else self._run.status()

    # --- Messages from pages. These may come on any thread, so a working run is only read on the loop. ---

    def _on_message(self, _: Any, message: dict[str, Any], __: Any) -> None:
        match message.get("do"):
            case "see":
                self._on_visible(str(message["page"]), bool(message["visible"]), map(str, message.get("nodes", ())))
                if self._run is None and message.get("ended") is False:  # it ended while the page loaded the module
                    self._send_present()
            case str(verb) if service := next((each for each in self._services if verb in each.verbs), None):
                if self._loop is None or self._loop.is_closed():
                    self._serve(service, message)
                else:
                    self._loop.call_soon_threadsafe(self._serve, service, message)
            case _ if self._controls is not None and self._run is not None:
                self._controls.press(message)
            case verb:
                reason = f"the run is {self._last.state}"
                self.send({"answer": str(message.get("id")), "verb": verb, "stage": "refused", "reason": reason})

    def _on_visible(self, page: str, visible: bool, nodes: Iterable[str]) -> None:
        first = self._feed.viewers.note(page, visible, SYSTEM_CLOCK.now(), nodes)
        if self._loop is not None and self._run is not None and (first or self._timer is None):
            self._loop.call_soon_threadsafe(self._send_everything)

    # --- On the loop ---

    def _serve(self, service: Service, message: dict[str, Any]) -> None:
        try:
            service.handle(message)
        except Exception as error:  # the page must not wait for ever
            self.send({"answer": str(message.get("id")), "stage": "refused", "reason": show_error(error)})

    def _send_everything(self) -> None:
        """Send the present state and the history to a page that begins to watch, then continue with frames."""
        if self._run is not None:
            self._send_present()
            self._read()

    def _send_present(self) -> None:
        with self._report_errors():
            self.send(*self._feed.whole_message(self.status()))

    def _read(self) -> None:
        """Read the run, send what has changed, and schedule the next time."""
        if self._timer is not None:
            self._timer.cancel()
        if self._run is None or self._loop is None or self.comm is None:  # it has ended, or the widget was closed
            return
        now = SYSTEM_CLOCK.now()
        with self._report_errors():
            local = self._reader
            if local is not None and not self._has_other_edits(local.run):
                summary = read_summary(local.run)  # quicker than a whole Status
                status = summary.status
                next_message = partial(self._feed.next_message_from_summary, summary, local.read(), now)
            else:
                status = self._run.status()
                next_message = partial(self._feed.next_message, status, now, None if local is None else local.read())
            if status.state in ENDED:
                return  # `_show_end` sends the last state
            self._send_changes(next_message, now)
            self._ask_for_past(self._run, status)
        self._timer = self._loop.call_later(self._feed.interval(now), self._read)

    def _has_other_edits(self, run: Execution) -> bool:
        """Return whether other code is edited than at the last call. Only a whole Status tells of that."""
        before, self._edits = self._edits, edited_nodes(run.lifecycle)
        return self._edits != before

    def _ask_for_past(self, run: Run, seen: Status) -> None:
        """Ask once for each run, and again if it learns only later how the run before ended."""
        if (started := seen.started_at) is not None and self._past_for != (started, True):
            known = started, any(event.event == "run.previous" for event in seen.events)
            if known != self._past_for:
                self._past_for = known
                self._fetch(self._add_past(run))

    def _fetch(self, work: Coroutine[Any, Any, None]) -> None:
        """Do `work` in a task, in place of the one before."""
        if self._fetching is not None:
            self._fetching.cancel()
        self._fetching = asyncio.ensure_future(work, loop=self._loop)

    async def _add_past(self, run: Run) -> None:
        past = await fetch_past(run)
        with self._report_errors():
            if self._feed.take_past(past, run.status(), SYSTEM_CLOCK.now()):
                self._send_present()

    async def _go_on(self, coming: Awaitable[Run | None]) -> None:
        """Show the next process of an attached run that has ended."""
        if (run := await coming) is not None and self.comm is not None:
            RUNS_WITH_CONSOLES.add(run)
            self._show(run)

    def _on_successor(self, run: LocalRun) -> None:
        """Called on the loop of the new run."""
        if self._loop is not None and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._show_successor, run)

    def _show_successor(self, run: LocalRun) -> None:
        if self._loop is None or self._timer is None or self._is_dismissed:  # no page has it
            return
        if self._run is not None:  # the end of the run before is shown first
            self._loop.call_later(_REPORT_SECONDS, self._show_successor, run)
            return
        self._has_moved_on = True
        self._show(run)

    def _show(self, run: Run) -> None:
        """Show `run` in place of the one that has ended."""
        self._serve_for(run)
        run.on_end(self._on_end)
        self._send_everything()

    @contextmanager
    def _report_errors(self) -> Iterator[None]:
        """Tell the pages if the run cannot be read. The next attempt may succeed."""
        try:
            yield
        except Exception as error:
            self.send({"unreadable": show_error(error)})

    def _send_changes(self, next_message: Callable[[], Message | None], now: float) -> None:
        """Send the next message of the feed, if it has one, together with the news of the services."""
        asked = self._services if self._feed.viewers.watching(now) else ()
        news = {name: value for service in asked for name, value in service.news().items()}
        message = next_message()
        if news:
            content, buffers = message or ({"beat": True}, [])
            message = content | news, buffers
        if message is not None:
            self.send(*message)

    def _on_end(self) -> None:
        """Wait for the report of the ended run. Called on the run's own loop."""
        if self._loop is not None and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._show_end)

    def _show_end(self) -> None:
        """Send the last state, once the report of the run is ready."""
        if self._run is None or self._loop is None:
            return
        if not self._run.settled:
            self._loop.call_later(_REPORT_SECONDS, self._show_end)
            return
        self._last = self._run.status()
        now = SYSTEM_CLOCK.now()
        self._send_changes(partial(self._feed.next_message, self._last, now), now)
        if self._timer is not None and (coming := next_run(self._run, self._last)) is not None:  # a page has it
            self._fetch(self._go_on(coming))
        self._release()
        whole = self._feed.everything(self._last)
        self.set_trait("present", whole["present"])  # so that a notebook saved with its widgets has the result
        self.set_trait("history", whole["history"])

    def _release(self) -> None:
        """Drop the reference to the run, because a widget lives as long as its kernel."""
        if self._timer is not None:
            self._timer.cancel()
        self._run = self._reader = self._controls = None
        for service in self._services:
            service.end()


def _loop_for(run: Run) -> asyncio.AbstractEventLoop | None:
    """Return the running loop, in a notebook that of the kernel; without one, the loop of the run."""
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        loop: asyncio.AbstractEventLoop | None = getattr(run, "loop", None)
        return loop


# --- The buttons ---

Answer = dict[str, Any]

_ALREADY = {"pause": "paused", "resume": "running"}
"""The state in which a verb has nothing to do. Pressing its button again is not an error."""


class Controls:
    """Carries out the requests of a console's buttons. Never waits, because a run in another process may be slow."""

    def __init__(self, run: Run, loop: AbstractEventLoop, answer: Callable[[Answer], None]) -> None:
        self._run, self._loop, self._answer = run, loop, answer
        self._pressed: set[str] = set()
        self._shown: Plan | None = None

    def press(self, message: dict[str, Any]) -> None:
        """Pass the request of a button to the run. Can be called from any thread; a repeated message has no effect.

        The page gets two answers with the id of the request: one at once, that it is queued, and later its result.
        """
        verb, press = message["do"], str(message["id"])
        if press in self._pressed:
            return
        self._pressed.add(press)
        self._answer({"answer": press, "verb": verb, "stage": "queued"})
        match verb:
            case "drain" | "suspend":
                self._ask(press, verb, self._tell, timeout=max(0.0, float(message.get("timeout", USUAL_TIMEOUT))))
            case "step":
                self._ask(press, verb, self._tell, items=1)
            case "stop" | "pause" | "resume" | "checkpoint":
                self._ask(press, verb, self._tell)
            case "savepoint" if hasattr(self._run, "savepoint"):  # a user's own Run may lack it
                self._ask(press, verb, self._tell, name=str(message.get("name", "")))
            case "reload-plan":
                self._ask(press, "plan", self._show)
            case "reload-apply":
                self._ask(press, "plan", self._apply)
            case _:
                self._refuse(press, str(verb), f"there is no control {verb!r}")

    def _ask(self, press: str, verb: Any, then: Callable[[str, str, Future[Any]], None], **kwargs: Any) -> None:
        """Ask the run, and call `then` with the result on the loop."""

        def over(future: Future[Any]) -> None:
            if not self._loop.is_closed():
                self._loop.call_soon_threadsafe(then, press, verb, future)

        try:
            with acting("button"):
                asked = self._run.ask(verb, **kwargs)
        except StreamweaveError as error:
            self._refuse(press, verb, show_text(error, LONGEST_ERROR))
        else:
            asked.add_done_callback(over)

    def _tell(self, press: str, verb: str, future: Future[Any]) -> None:
        if future.cancelled():
            self._refuse(press, verb, "it was cancelled because the run ended first")
        elif (error := future.exception()) is None:
            self._done(press, verb, to_jsonable(future.result()))
        elif isinstance(error, IllegalMoveError) and _ALREADY.get(verb) == error.state:
            self._done(press, verb, None)
        else:
            self._refuse(press, verb, show_text(error, LONGEST_ERROR) or show_error(error))

    def _show(self, press: str, _: str, future: Future[Any]) -> None:
        """Answer with the changes that a reload would make, or with what is wrong."""
        error = None if future.cancelled() else future.exception()
        if isinstance(error, ConfigError):
            self._done(press, "reload-plan", {"source": error.source, "refused": list(error.problems), "changes": []})
            return
        if error is None and not future.cancelled():
            self._shown = future.result()
        self._tell(press, "reload-plan", future)

    def _apply(self, press: str, verb: str, future: Future[Any]) -> None:
        """Reload if the changes are still those that were shown; otherwise show the new ones."""
        failed = future.cancelled() or future.exception() is not None
        if self._shown is None or failed or future.result() != self._shown:
            self._show(press, verb, future)
        else:
            self._ask(press, "reload", self._tell)

    def _done(self, press: str, verb: str, report: Any) -> None:
        self._answer({"answer": press, "verb": verb, "stage": "done", "report": report})

    def _refuse(self, press: str, verb: str, reason: str) -> None:
        self._answer({"answer": press, "verb": verb, "stage": "refused", "reason": reason})


def to_jsonable(report: Any) -> Any:
    """Return a report ready for JSON. Values of a configuration become text."""
    if not is_dataclass(report) or isinstance(report, type):
        return None
    shown = asdict(report)
    if losses := getattr(report, "losses", ()):
        shown["lost"] = losses_text(losses)
    if "changes" in shown:
        shown["changes"] = [_change(change) for change in report.changes]  # type: ignore[attr-defined]
    return shown


def _change(change: Change) -> dict[str, Any]:
    return {"field": change.field, "old": text(change.old), "new": text(change.new), "live": change.live}
