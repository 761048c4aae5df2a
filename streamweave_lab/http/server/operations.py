"""Track the commands that HTTP clients give to a run, from the request to the result.

A command such as "drain" or "pause" is called a verb. It may take longer than a request, so each POST begins an
`Operation`, which the client polls by its id. The run carries out the verb on its own event loop and completes a
future; everything here happens on the server's loop.

A client may send an Idempotency-Key. A repeated request with that key gets the first operation, and begins no other.
"""

from __future__ import annotations

import asyncio
import secrets
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Protocol

from streamweave_lab.engine.event_loop import is_set_within
from streamweave_lab.engine.protocol import BasicRun, Verb
from streamweave_lab.engine.verbs.requests import Arguments
from streamweave_lab.engine.verbs.table import VERBS
from streamweave_lab.helpers.actor import Actor, acting
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.http.problems import Problem, problem_of, to_jsonable
from streamweave_lab.status.document import Status

MAX_KEPT = 256
"""Operations that are remembered after they have ended, together with their idempotency keys."""

MAX_TAP_SECONDS = 600.0
"""Seconds after which a tap, the verb that waits for sample items at some ports, is cancelled."""

STRANDED_SECONDS = 5.0
"""Seconds that an ended run has to answer a verb. After that, its loop is taken to be gone."""


class ServableRun(BasicRun, Protocol):
    """What a server needs of a run. Every method may be called from any thread."""

    def heartbeat(self) -> float:
        """Return when the run's loop last answered, in seconds of the system's monotonic clock."""

    def ask(self, verb: Verb, /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Ask for a verb from any thread. Raises: ValueError for an unknown verb."""


@dataclass
class Operation:
    """One verb that the run was asked to carry out."""

    id: str
    verb: str
    asked_at: float
    """Wall time in seconds, like `ended_at`."""
    future: Future[Any]
    """The run completes this with the verb's report, which is what the run's method returns."""
    released: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the operation has ended, or when the server closes and nobody may wait any longer."""
    ended_at: float | None = None
    problem: Problem | None = None
    key: str | None = None
    """The idempotency key of its request, if that had one."""
    arguments: Arguments | None = field(default=None, repr=False)
    """Kept only with a key, to compare a repeated request. They may have secrets."""

    @property
    def state(self) -> str:
        """Return "running", "done" or "failed"."""
        if not self.has_ended:
            return "running"
        return "done" if self.problem is None else "failed"

    @property
    def has_ended(self) -> bool:
        """Return whether the operation has ended."""
        return self.ended_at is not None

    def end(self, problem: Problem | None) -> None:
        """Mark the operation as ended: failed if there is a problem, else done."""
        if not self.has_ended:
            self.ended_at = SYSTEM_CLOCK.wall()
            self.problem = problem
            self.released.set()

    async def wait(self, seconds: float) -> bool:
        """Wait for the end, for at most this many seconds. Return whether the operation has ended."""
        await is_set_within(seconds, self.released)
        return self.has_ended

    @cached_property
    def _report(self) -> Any:
        return to_jsonable(self.future.result())

    def document(self, status: Status) -> dict[str, Any]:
        """Return the operation as clients see it. Its progress is read from `status`."""
        return {
            "id": self.id,
            "verb": self.verb,
            "state": self.state,
            "asked_at": self.asked_at,
            "ended_at": self.ended_at,
            "progress": None if self.has_ended else _progress(status, SYSTEM_CLOCK.wall() - self.asked_at),
            "result": self._report if self.state == "done" else None,
            "problem": None if self.problem is None else self.problem.document(),
        }


class Operations:
    """The operations of one server. Call every method on the server's loop."""

    def __init__(self, run: ServableRun, max_running: int) -> None:
        self._run = run
        self._max_running = max_running
        """The limit for running operations of each verb."""
        self.by_id: dict[str, Operation] = {}
        """Oldest first."""

    def find(self, operation_id: str) -> Operation:
        """Return the operation with this id. Raises: Problem 404."""
        operation = self.by_id.get(operation_id)
        if operation is None:
            detail = f"there is no operation {operation_id!r}; GET /operations lists the last {MAX_KEPT}"
            raise Problem(404, "not-found", detail)
        return operation

    def begin(self, verb: Verb, arguments: Arguments, author: Actor, key: str | None) -> Operation:
        """Ask the run for a verb, or return the operation that was begun with the same idempotency `key`.

        Raises: Problem, the exception that becomes an HTTP error answer.
        """
        first = None if key is None else next((each for each in self.by_id.values() if each.key == key), None)
        if first is not None:
            if (first.verb, first.arguments) != (verb, arguments):
                detail = f"this Idempotency-Key was used for another request (operation {first.id}); use a new one"
                raise Problem(422, "key-used", detail)
            return first
        self.end_stranded()
        # Each verb has its own limit, so that many waiting taps or reloads never prevent a drain.
        running = [each for each in self.by_id.values() if each.verb == verb and not each.has_ended]
        if len(running) >= self._max_running:
            detail = (
                f"{self._max_running} {verb} operations are running; wait for one to end, GET /operations lists them"
            )
            raise Problem(429, "too-many-operations", detail, headers={"Retry-After": "5"})
        operation = self._start(verb, arguments, author)
        if key is not None:
            operation.key = key
            operation.arguments = arguments
        self._forget_oldest()
        return operation

    def _start(self, verb: Verb, arguments: Arguments, author: Actor) -> Operation:
        """Hand the verb to the run. If the run refuses at once, the operation fails like one that is refused later."""
        asked_at = SYSTEM_CLOCK.wall()
        args, kwargs = arguments
        try:
            is_of_breakpoint = verb == "remove_breakpoint" or (verb == "pause" and kwargs)
            if is_of_breakpoint and not hasattr(self._run, "remove_breakpoint"):  # a user's own Run might pause at once
                raise Problem(409, "state", "this kind of run has no breakpoints")
            if VERBS[verb].is_optional and not hasattr(self._run, verb):
                cannot = "mute incidents" if VERBS[verb].takes("incident") else verb
                raise Problem(409, "state", f"this kind of run cannot {cannot}")
            with acting(author.who, author.why, author.request_id):  # the run's events then say who asked, and why
                future = self._run.ask(verb, *args, **kwargs)
        except Exception as error:
            future = Future()
            future.set_exception(error)
        operation = Operation(secrets.token_hex(8), verb, asked_at, future)
        self.by_id[operation.id] = operation
        loop = asyncio.get_running_loop()
        future.add_done_callback(lambda _: soon_on(loop, operation.end, _problem_if_failed(operation)))  # any thread
        if verb == "tap":
            loop.call_later(MAX_TAP_SECONDS, future.cancel)
        return operation

    def close(self) -> None:
        """Release every request that waits for an operation."""
        for operation in self.by_id.values():
            operation.released.set()

    def end_stranded(self) -> None:
        """End the operations that can never end themselves, because the run's loop closed before it answered them."""
        for operation in self.by_id.values():
            if operation.has_ended or not self._run.settled:  # settled: the run has ended completely
                continue
            run_ended_at = self._run.status().ended_at or 0.0
            # abs(), because the clock may have been set back since.
            if abs(SYSTEM_CLOCK.wall() - max(run_ended_at, operation.asked_at)) > STRANDED_SECONDS:
                detail = f"the run ended before it could {operation.verb}"
                operation.end(Problem(409, "ended", detail))

    def _forget_oldest(self) -> None:
        """Forget the oldest ended operations and their keys, so that at most MAX_KEPT remain if possible."""
        ended = [operation_id for operation_id, each in self.by_id.items() if each.has_ended]
        for operation_id in ended[: max(0, len(self.by_id) - MAX_KEPT)]:
            del self.by_id[operation_id]


def _problem_if_failed(operation: Operation) -> Problem | None:
    if operation.future.cancelled():
        return Problem(409, "ended", f"{operation.verb} was cancelled before it was done")
    error = operation.future.exception()
    return None if error is None else problem_of(error, operation.verb)


def _progress(status: Status, seconds: float) -> dict[str, Any]:
    """Return how far the run has come: the items still queued on edges or held in nodes, and the phase of a drain."""
    return {
        "seconds": max(0.0, seconds),
        "state": status.state,
        "phase": status.drain.phase if status.drain is not None else None,
        "queued": sum(edge.queued for edge in status.edges),
        "held": sum(node.held for node in status.nodes),
    }
