"""The live console: a Jupyter widget that shows one run and has buttons to control it.

A *page* is a browser tab that shows the widget; there may be several. A timer on the kernel's event loop reads the run
and hands what it read to the `Feed`. That keeps the history, and returns the message to send, if any: mostly a *frame*,
all counters of one moment. Requests from pages go to a `Service` (the side panel, settings, advice, reports) or
else to `ButtonControls` (the buttons). The single widgets of the run are its *followers*: they share its reads and
messages.

A widget lives as long as its kernel. So when the run has ended, the console keeps only its last Status and drops the
run. It moves on if there is a *successor*: a run that resumes from this one's state, or the restarted process of a run
that was attached with `sw.attach`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, NamedTuple, Protocol
from weakref import WeakKeyDictionary

import traitlets

from streamweave_lab.engine.any_run import internals_of
from streamweave_lab.engine.events.ways_on import failure_help
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.protocol import Run
from streamweave_lab.engine.readings.build_status import read_summary
from streamweave_lab.engine.readings.frame_numbers import NumberReader
from streamweave_lab.engine.readings.read_losses import RUNS_WITH_CONSOLES
from streamweave_lab.engine.resuming.replacing.notebook_edits import edited_nodes
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms.messages import for_page
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.jupyter import assets, frames
from streamweave_lab.jupyter.base_widget import BaseWidget
from streamweave_lab.jupyter.controls import ButtonControls
from streamweave_lab.jupyter.earlier_runs import KeptRun
from streamweave_lab.jupyter.feed import Feed, Message
from streamweave_lab.jupyter.following import fetch_past, next_run, on_successor
from streamweave_lab.jupyter.opened_record import OpenedRecord
from streamweave_lab.jupyter.panels.advice import Adviser
from streamweave_lab.jupyter.panels.drawer import DrawerService
from streamweave_lab.jupyter.panels.ended_incidents import EndedIncidents
from streamweave_lab.jupyter.panels.questions import QuestionService
from streamweave_lab.jupyter.panels.repairs import Repairs
from streamweave_lab.jupyter.panels.settings import SettingsPanel
from streamweave_lab.jupyter.panels.timeline import TimelineService
from streamweave_lab.jupyter.report.service import Reports
from streamweave_lab.jupyter.static_view import static_view
from streamweave_lab.jupyter.widgets.followers import Follower, Followers
from streamweave_lab.recording.archive import RunArchive
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.incidents.incident import IncidentStatus


class Service(Protocol):
    """Answers one group of requests from pages. It is made from the run, the loop, and a function that sends."""

    @property
    def verbs(self) -> frozenset[str]:
        """The values of a request's field "do" that it answers."""

    def handle(self, message: dict[str, Any]) -> None:
        """Answer a request. Called on the loop, if there is one."""

    def updates(self) -> dict[str, Any]:
        """Return what the next message should tell the pages. Called only while a page watches."""

    def end(self) -> None:
        """Drop the reference to the run, which has ended, and answer from what is kept."""


_SERVICES: tuple[Callable[..., Service], ...] = (DrawerService, QuestionService, SettingsPanel)
_SERVICES_WITH_FEED: tuple[Callable[..., Service], ...] = (Adviser, Reports, EndedIncidents)

_SETTLE_POLL_SECONDS = 0.02
"""How often an ended run is asked whether it has settled, that is, whether its final Status is ready."""


_RUNS_BEFORE: WeakKeyDictionary[Run, tuple[list[KeptRun], Sequence[IncidentStatus]]] = WeakKeyDictionary()
"""By successor, what the console of the run before it has seen. A cell that runs again makes a new console."""


class _PastRequest(NamedTuple):
    """The circumstances in which the history of a run was fetched."""

    started_at: float
    knows_previous_run: bool
    """Whether the run had found out how the run before it ended."""


class Console(BaseWidget):
    """The live console of one run. Make one with `streamweave_lab.console(run)`, or by showing a run in a notebook.

    It reads the run from the moment a page first has it until the run has ended. It then goes on with a run that
    resumes from the state of this one, and that of an attached run with the next process at the same address.

    docs/reference/console.md shows its parts and keys, and `streamweave_lab.console` lists its limits.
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
        """None once the run has ended."""
        status = run.status()
        self._last_status = status
        self._feed = run._feed if isinstance(run, OpenedRecord) else Feed()  # a recorded run brings its history
        if not self._feed.recorded:
            self._feed.failure = failure_help(run, status)
        self._take_runs_before(run)
        self._fetching: asyncio.Task[None] | None = None
        self._last_past_request: _PastRequest | None = None
        self._edits: Mapping[str, str] = {}
        """The nodes whose code a cell has defined again, as of the last read."""
        self._config_version = 1
        """That of the last read."""
        self._has_moved_on = False
        """Whether it shows a successor of the run that it was made for."""
        self._timer: asyncio.TimerHandle | None = None
        """The next read. It is None until a page or follower needs the active run, and never again after that."""
        self._was_shown = False
        """Whether a page has shown the console, perhaps only after the end of its run."""
        self.followers = Followers()
        self._loop = _loop_for(run)
        self._text = f"<console of run {run.name!r}>"
        super().__init__(topology=frames.topology(status, getattr(run, "url", None)), **self._feed.everything(status))
        self._connect_to(run)
        self.on_msg(self._on_message)
        if self._loop is None or status.state in ENDED or self._feed.recorded:
            self._release()
        else:
            run.on_end(self._on_end)

    def _connect_to(self, run: Run) -> None:
        """Make the buttons and services for `run`."""
        self._run = run
        self._number_reader = NumberReader(run.execution) if isinstance(run, LocalRun) else None
        """Reads the counters of a run in this process, faster than a Status can be built."""
        on_successor(run, self._on_successor)
        self._feed.can_mute = hasattr(run, "mute")  # a record and a user's own Run lack it
        self._controls = None if self._loop is None else ButtonControls(run, self._loop, self.send)
        self._services = [make(run, self._loop, self._send_to_pages) for make in _SERVICES]
        self._services += [make(run, self._loop, self._send_to_pages, self._feed) for make in _SERVICES_WITH_FEED]
        self._timeline = TimelineService(run, self._loop, self._send_to_pages, self.status)
        # A run on one loop announces its successor by itself.
        went_back = (lambda _: None) if isinstance(run, LocalRun) else self._on_successor
        self._services += [self._timeline, Repairs(run, self._loop, self._send_to_pages, went_back)]

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        data: dict[str, Any] = {"text/plain": repr(self), "text/html": static_view(self.status(), self._feed.failure)}
        return self._live_output(data, {})

    def get_state(self, key: Any = None, drop_defaults: bool = False) -> dict[str, Any]:
        """Return the state of the widget. A new page asks for all of it, and gets the present state of the run."""
        state: dict[str, Any] = super().get_state(key, drop_defaults)
        return state | for_page(self._feed.everything(self.status())) if key is None else state

    def _send_to_pages(self, content: dict[str, Any], buffers: list[bytes] | None = None) -> None:
        self.send(content, buffers)

    def status(self) -> Status:
        """Return the Status that the console shows, also after the end of the run. From any thread."""
        return self._last_status if self._run is None else self._run.status()

    def add_follower(self, widget: Follower) -> None:
        """Keep the traits of a single widget up to date, also while no page watches."""
        self.followers.add(widget, self.status())
        soon_on(self._loop, self._begin_reading)

    @property
    def _is_followed(self) -> bool:
        """Whether a page has shown the run, or a single widget has its traits from it."""
        return self._was_shown or bool(self.followers.widgets)

    # --- Messages from pages. These may come on any thread, so an active run is only read on the loop. ---

    def _on_message(self, _: Any, message: dict[str, Any], __: Any) -> None:
        match message.get("do"):
            case "see":  # a page says whether the console is visible, and which nodes are selected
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
            case verb:  # a button, after the end of the run
                reason = f"the run is {self._last_status.state}"
                self.send({"answer": str(message.get("id")), "verb": verb, "stage": "refused", "reason": reason})

    def _on_visible(self, page: str, visible: bool, nodes: Iterable[str]) -> None:
        """Note whether a page shows the console, and send everything if it begins to watch."""
        self._was_shown = True
        is_new_viewer = self._feed.viewers.note(page, visible, SYSTEM_CLOCK.now(), nodes)
        if self._loop is not None and self._run is not None and (is_new_viewer or self._timer is None):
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

    def _begin_reading(self) -> None:
        if self._timer is None:
            self._read()

    def _read(self) -> None:
        """Read the run, send what has changed, and schedule the next time."""
        if self._timer is not None:
            self._timer.cancel()
        if self._run is None or self._loop is None:  # it has ended
            return
        if self.comm is None:  # the console was closed, so its followers need a new one
            self.followers.move_to(self._run)
            return
        now = SYSTEM_CLOCK.now()
        with self._report_errors():
            if self._take_runs_before(self._run):
                self._send_present()
            number_reader = self._number_reader
            if number_reader is not None and not self._needs_whole_status(number_reader.run):
                summary = read_summary(number_reader.run)  # quicker than a whole Status
                status = summary.status
                numbers = number_reader.read()
                next_message = partial(self._feed.next_message_from_summary, summary, numbers, now)
            else:
                status = self._run.status()
                numbers = frames.numbers_of(status) if number_reader is None else number_reader.read()
                next_message = partial(self._feed.next_message, status, now, numbers)
            if status.state in ENDED:
                return  # `_show_end` sends the last state
            self._send_changes(next_message, now)
            self._fetch_past_once(self._run, status)
            self.followers.tell(status, numbers, now)
        self._timer = self._loop.call_later(self._feed.interval(now), self._read)

    def _take_runs_before(self, run: Run) -> bool:
        """Add the past that another console has left for `run`, unless this one has a past. Return whether it did."""
        runs, incidents = ([], ()) if self._feed.earlier else _RUNS_BEFORE.get(run, ([], ()))
        if runs:
            self._feed.take_earlier(runs, incidents)
        return bool(runs)

    def _needs_whole_status(self, run: Execution) -> bool:
        """Return whether nodes were edited since the last call, or may have other slots. A summary does not tell."""
        before = self._edits, self._config_version
        self._edits, self._config_version = edited_nodes(run.lifecycle), run.reloads.version
        return (self._edits, self._config_version) != before

    def _fetch_past_once(self, run: Run, status: Status) -> None:
        """Fetch the recorded history: once for each run, and again if it learns only later how the run before ended."""
        started_at = status.started_at
        if started_at is None or self._last_past_request == _PastRequest(started_at, knows_previous_run=True):
            return
        request = _PastRequest(started_at, any(event.event == "run.previous" for event in status.events))
        if request != self._last_past_request:
            self._last_past_request = request
            internals_of(run)._keep_recent()  # without a store, the timeline begins now
            self._start_fetch(self._add_past(run))

    def _start_fetch(self, work: Coroutine[Any, Any, None]) -> None:
        """Do `work` in a task, and cancel the task before it."""
        if self._fetching is not None:
            self._fetching.cancel()
        self._fetching = asyncio.ensure_future(work, loop=self._loop)

    async def _add_past(self, run: Run) -> None:
        past = await fetch_past(run)
        with self._report_errors():
            if self._feed.take_past(past, run.status(), SYSTEM_CLOCK.now()):
                self._send_present()

    async def _show_next_process(self, coming: Awaitable[Run | None]) -> None:
        """Show the next process of an attached run that has ended."""
        if (run := await coming) is not None and self.comm is not None:
            RUNS_WITH_CONSOLES.add(run)
            self._switch_to(run)

    def _on_successor(self, run: Run) -> None:
        """Schedule `_show_successor`. Called on the loop of the new run."""
        soon_on(self._loop, self._show_successor, run)

    def _show_successor(self, run: Run) -> None:
        """Leave the past and the followers to a successor's console. Switch to that run too, if this one is shown."""
        if self._loop is None or not self._is_followed:
            return
        if self._run is not None:  # the end of the run before is shown first
            self._loop.call_later(_SETTLE_POLL_SECONDS, self._show_successor, run)
            return
        _RUNS_BEFORE[run] = self._feed.runs(), self._feed.incidents
        before, archive = self._timeline.archive(), internals_of(run)._archive()
        if isinstance(before, RunArchive) and isinstance(archive, RunArchive):
            archive.in_memory.follow(before.in_memory)
        self.followers.move_to(run)
        has_only_fed_others = self.followers.had_any and not self._outputs
        if not self._is_dismissed and not has_only_fed_others:
            self._has_moved_on = True
            self._switch_to(run)

    def _switch_to(self, run: Run) -> None:
        """Show `run` in place of the one that has ended."""
        self._feed.failure = None
        self._connect_to(run)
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
        """Send the next message of the feed, if it has one, together with the updates of the services."""
        updates: dict[str, Any] = {}
        if self._feed.viewers.watching(now):
            for service in self._services:
                updates |= service.updates()
        message = next_message()
        if updates:
            content, buffers = message or ({"beat": True}, [])  # a heartbeat carries them if there is no frame
            message = content | updates, buffers
        if message is not None:
            self.send(*message)

    def _on_end(self) -> None:
        """Schedule `_show_end`. Called on the run's own loop."""
        soon_on(self._loop, self._show_end)

    def _show_end(self) -> None:
        """Send the last state, once the run has settled."""
        if self._run is None or self._loop is None:
            return
        if not self._run.settled:
            self._loop.call_later(_SETTLE_POLL_SECONDS, self._show_end)
            return
        self._last_status = self._run.status()
        self._feed.failure = failure_help(self._run, self._last_status)
        self._take_runs_before(self._run)
        now = SYSTEM_CLOCK.now()
        self._send_changes(partial(self._feed.next_message, self._last_status, now), now)
        if self._is_followed and (coming := next_run(self._run, self._last_status)) is not None:
            self._start_fetch(self._show_next_process(coming))
        self._release()
        whole = self._feed.everything(self._last_status)
        self.set_trait("present", whole["present"])  # so that a notebook saved with its widgets has the result
        self.set_trait("history", whole["history"])
        self.followers.tell(self._last_status, frames.numbers_of(self._last_status), now)

    def _release(self) -> None:
        """Drop the reference to the run, because a widget lives as long as its kernel."""
        if self._timer is not None:
            self._timer.cancel()
        self._run = self._number_reader = self._controls = None
        for service in self._services:
            service.end()


def _loop_for(run: Run) -> asyncio.AbstractEventLoop | None:
    """Return the running loop, in a notebook that of the kernel; without one, the loop of the run."""
    return asyncio._get_running_loop() or getattr(run, "loop", None)
