"""Notice the edits of a run, and have its store keep the checkpoint before each; see `state/before_edits.py`.

An *edit* is a new version of the settings or the tuning, or a start that resumes with other code or settings. The
keeper learns of it from the run's events, and calls the store in a thread. So no edit waits for it or fails by it. It
keeps a checkpoint that was committed anyway, and so holds back no acknowledgement.

On workers, the shards' last commits soon give way to newer ones. So the coordinator copies them ahead of an edit.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import Context
from functools import partial
from typing import Protocol
from weakref import proxy

from streamweave_lab.config.model import Config
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.events.recording import record_bytes
from streamweave_lab.engine.execution_parts import Reloads
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import cut_to, show_error, show_text
from streamweave_lab.helpers.threads import in_thread, outcome_of, soon_on
from streamweave_lab.state import before_edits
from streamweave_lab.state.before_edits import Edited, KeptCheckpoint
from streamweave_lab.state.savepoints import Savepoint
from streamweave_lab.state.store import Store
from streamweave_lab.status.document import EventStatus

Copy = Callable[[str], Savepoint]
"""Copies the state before an edit to the given name. It blocks. Raises: StateError."""

AHEAD_SECONDS = 2.0
"""How long an edit on workers waits for its copy at most. That usually takes a few milliseconds."""
_WAIT_SECONDS = 5.0
"""How long the end of a run, or a question, waits for a copy that is under way."""


def kept_bytes(go_back: object, needs: str = "go_back= needs False") -> int:
    """Return the size that the option `go_back=` asks for; 0 to keep nothing. Raises: ValueError."""
    return before_edits.KEPT_BYTES if go_back is True else record_bytes(go_back, needs=needs)


def is_edit_at_start(event: EventStatus) -> bool:
    """Return whether an event says that a run resumes with other code or settings."""
    return event.event == "config.differs" or (event.event == "run.changed" and event.code == "new_code")


class _RunParts(Protocol):
    """An Execution, or the coordinator of a run on workers."""

    name: str
    config: Config | None
    events: Events
    reloads: Reloads


class EditKeeper:
    """Keeps the checkpoints before the edits of one run, in at most `limit` bytes. Used on the run's loop.

    `copy_before` is called when an edit is reported, and returns how to copy the state before it; with None, no
    edit is kept. `loop` is None in virtual time, where the store is called at once.
    """

    def __init__(
        self,
        run: _RunParts,
        store: Store,
        limit: float,
        copy_before: Callable[[], Copy] | None,
        loop: asyncio.AbstractEventLoop | None,
    ) -> None:
        self._run: _RunParts = proxy(run)  # an ended run is freed as soon as nobody uses it
        self._graph, self._events = run.name, run.events
        self._store = store
        self.limit = limit
        self._copy_before = copy_before
        self._loop = loop
        self.has_kept = False
        """Whether a checkpoint is kept or about to be, so that sinks must be able to take their later rows back."""
        self._config = run.config
        """The configuration before the next edit."""
        self._at_start: EventStatus | None = None
        """The first event that has called the start an edit."""
        self._spared: set[str] = set()
        """The names of the copies that were made ahead of an edit, and are not listed yet."""
        self._name_ahead = ""
        self._ahead: Future[Savepoint] = Future()
        self._jobs: list[Future[None]] = []
        self._timer: asyncio.TimerHandle | None = None
        self._has_ended = False
        self._stop_observing = run.events.observe(self._observe)

    def begin(self, copy_resumed: Copy | None) -> None:
        """Keep the state from which the run resumes, if its start is an edit. Call this once the start is certain."""
        self._config = self._run.config
        if self._at_start is not None and copy_resumed is not None and self._copy_before is not None:
            event = self._at_start
            self._keep(Edited(event.event, event.at, cut_to(event.subject or event.message, 200)), copy_resumed, None)
        else:
            self._begin_job(self._tidy)

    @property
    def is_start_an_edit(self) -> bool:
        """Whether the run has reported that it resumes with other code or settings."""
        return self._at_start is not None

    async def copy_ahead(self, copy: Copy, seconds: float) -> None:
        """Copy the state now, for an edit that is about to be made. `copied_ahead` then returns the outcome."""
        if self._copy_before is None:
            return
        self._spared.discard(self._name_ahead)  # no edit has followed it
        name = self._name_ahead = before_edits.new_name()
        self._spared.add(name)
        job = in_thread(partial(copy, name), f"checkpoint before an edit of {self._graph}")
        await asyncio.wait([asyncio.gather(asyncio.wrap_future(job), return_exceptions=True)], timeout=seconds)
        if not job.done():  # the edit waits no longer, so the copy may have its effects
            self._spared.discard(name)
            job.add_done_callback(lambda _: self._on_loop(partial(self._begin_job, self._tidy)))
            job = Future()
            job.set_exception(StateError(f"the store has not copied it within {seconds:g} s"))
        self._ahead = job

    def copied_ahead(self) -> Copy:
        """Return the outcome of the last `copy_ahead`, in the form of a Copy that keeps its own name."""
        job, self._name_ahead = self._ahead, ""
        return lambda _: job.result(0)

    def end(self) -> None:
        """Notice no more edits."""
        self._has_ended = True
        self._stop_observing()
        self._tidy_after(None)

    async def settled(self) -> None:
        """Wait briefly until the copies that are under way are listed. On any loop."""
        if under_way := [asyncio.wrap_future(job) for job in self._jobs if not job.done()]:
            await asyncio.wait([asyncio.gather(*under_way, return_exceptions=True)], timeout=_WAIT_SECONDS)

    def _observe(self, event: EventStatus) -> None:
        if is_edit_at_start(event):
            self._at_start = self._at_start or event
        elif event.event in ("config.applied", "config.rolled_back") and self._copy_before is not None:
            before, self._config = self._config, self._run.config
            edit = Edited(event.event, event.at, cut_to(event.subject or "", 200), self._run.reloads.version)
            self._keep(edit, self._copy_before(), {} if before is None else before.public())

    def _keep(self, edit: Edited, copy: Copy, settings: dict[str, object] | None) -> None:
        name = before_edits.new_name()

        def copy_and_list() -> None:
            try:
                saved = copy(name)
                self._spared.discard(saved.name)
                until = SYSTEM_CLOCK.wall() + before_edits.KEPT_SECONDS
                self._tidy(KeptCheckpoint(saved.name, saved.taken_at, saved.bytes, until, edit, settings))
            except user_failure() as error:
                self._warn(f"the checkpoint before this edit ({edit.summary}) is not kept: {_text_of(error)}")

        self.has_kept = True
        self._begin_job(copy_and_list)

    def _begin_job(self, work: Callable[[], None]) -> None:
        def job() -> None:
            with before_edits.lock_of(self._store, self._graph):
                work()

        begun = outcome_of(job) if self._loop is None else in_thread(job, f"checkpoints before edits of {self._graph}")
        self._jobs = [*(each for each in self._jobs if not each.done()), begun]

    def _tidy(self, new: KeptCheckpoint | None = None) -> None:
        """In a job: list the `new` copy, and delete what is due. After an error, the next job makes up for that."""
        staying, crowded_out = before_edits.tidy(self._store, self._graph, self.limit, new, {*self._spared})
        for each in crowded_out:
            self._warn(
                f"the checkpoint before an earlier edit ({each.edit.summary}) is no longer kept, for lack of room; "
                f"raise the limit with go_back="
            )
        self._on_loop(partial(self._after_tidying, staying))

    def _after_tidying(self, staying: list[KeptCheckpoint]) -> None:
        self.has_kept = bool(staying) or sum(not job.done() for job in self._jobs) > 1
        self._tidy_after(min((each.kept_until - SYSTEM_CLOCK.wall() for each in staying), default=None))

    def _tidy_after(self, seconds: float | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if seconds is not None and self._loop is not None and not self._has_ended:
            self._timer = self._loop.call_later(seconds, self._begin_job, self._tidy, context=Context())

    def _warn(self, message: str) -> None:
        self._on_loop(partial(self._events.add, "savepoint.not_kept", message, level="warning"))

    def _on_loop(self, call: Callable[[], object]) -> None:
        if self._loop is None:
            call()
        else:
            soon_on(self._loop, call)


def _text_of(error: BaseException) -> str:
    return show_text(error) if isinstance(error, StateError) else show_error(error)
