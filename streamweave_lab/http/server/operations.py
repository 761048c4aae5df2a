"""The verbs that clients asked for over HTTP: how far each has come, and its result."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Protocol

from streamweave_lab.actor import acting
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.protocol import Run, Verb
from streamweave_lab.http.models import Arguments
from streamweave_lab.http.problems import Problem, problem_of, to_jsonable
from streamweave_lab.status.document import Status

KEPT = 256
"""Operations that are remembered after they have ended, together with their idempotency keys."""

LONGEST_TAP = 600.0
"""Seconds after which a tap is cancelled."""

STRANDED = 5.0
"""Seconds that an ended run has to answer. After that its loop is gone and never will."""


class ServableRun(Run, Protocol):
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
    future: Future[Any]
    released: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the operation has ended, or when the server closes and nobody may wait any longer."""
    ended_at: float | None = None
    problem: Problem | None = None

    @property
    def state(self) -> str:
        """Return "running", "done" or "failed"."""
        return "running" if not self.over else "done" if self.problem is None else "failed"

    @property
    def over(self) -> bool:
        """Return whether the operation has ended."""
        return self.ended_at is not None

    def end(self, problem: Problem | None) -> None:
        """Mark the operation as ended: failed if there is a problem, else done."""
        if not self.over:
            self.ended_at, self.problem = SYSTEM_CLOCK.wall(), problem
            self.released.set()

    async def wait(self, seconds: float) -> bool:
        """Wait for the end, for at most this many seconds. Return whether the operation has ended."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self.released.wait()
        return self.over

    @cached_property
    def _report(self) -> Any:
        return to_jsonable(self.future.result())

    @property
    def result(self) -> Any:
        """Return the report, ready for JSON; None unless the operation is done."""
        return self._report if self.state == "done" else None

    def document(self, status: Status) -> dict[str, Any]:
        """Return the operation as clients see it. Its progress is read from `status`."""
        return {
            "id": self.id,
            "verb": self.verb,
            "state": self.state,
            "asked_at": self.asked_at,
            "ended_at": self.ended_at,
            "progress": None if self.over else _progress(status, SYSTEM_CLOCK.wall() - self.asked_at),
            "result": self.result,
            "problem": self.problem and self.problem.document(),
        }


class Operations:
    """The operations of one server. Call every method on the server's loop."""

    def __init__(self, run: ServableRun, running: int) -> None:
        self._run, self._most_running = run, running
        self._all: dict[str, Operation] = {}
        self._keys: dict[str, tuple[Any, str]] = {}
        """Idempotency key -> (verb and arguments, id of the operation)"""

    def __iter__(self) -> Iterator[Operation]:
        """Iterate over a copy, newest first."""
        return iter([*reversed(self._all.values())])

    def find(self, name: str) -> Operation:
        """Return the operation with this id. Raises: Problem 404."""
        found = self._all.get(name)
        if found is None:
            what = f"there is no operation {name!r}; GET /operations lists the last {KEPT}"
            raise Problem(404, "not-found", what)
        return found

    def begin(self, verb: Verb, arguments: Arguments, *, why: str, request_id: str, key: str | None) -> Operation:
        """Ask the run for a verb, or return the operation that was begun with the same key. Raises: Problem."""
        if key is not None and key in self._keys:
            asked, name = self._keys[key]
            if asked != (verb, arguments):
                what = f"this Idempotency-Key was used for another request (operation {name}); use a new one"
                raise Problem(422, "key-used", what)
            return self._all[name]
        self.end_stranded()
        # Counted for each verb, so that open taps, or reloads that a blocked loop does not take, never prevent a drain.
        most = self._most_running
        if sum(each.verb == verb and not each.over for each in self._all.values()) >= most:
            what = f"{most} {verb} operations are running; wait for one to end, GET /operations lists them"
            raise Problem(429, "too-many-operations", what, headers={"Retry-After": "5"})
        operation = self._ask(verb, arguments, why, request_id)
        if key is not None:
            self._keys[key] = ((verb, arguments), operation.id)
        self._forget()
        return operation

    def _ask(self, verb: Verb, arguments: Arguments, why: str, request_id: str) -> Operation:
        at, name = SYSTEM_CLOCK.wall(), secrets.token_hex(8)
        try:
            with acting("http", why, request_id):
                future = self._run.ask(verb, *arguments[0], **arguments[1])
        except Exception as error:
            future = Future()
            future.set_exception(error)
        operation = self._all[name] = Operation(name, verb, at, future)
        loop = asyncio.get_running_loop()
        future.add_done_callback(_on(loop, lambda: operation.end(_problem(operation))))
        if verb == "tap":
            loop.call_later(LONGEST_TAP, future.cancel)
        return operation

    def close(self) -> None:
        """Release every request that waits for an operation."""
        for operation in self._all.values():
            operation.released.set()

    def end_stranded(self) -> None:
        """End the operations that can never end themselves, because the run's loop closed before it answered them."""
        for operation in self._all.values():
            if operation.over or not self._run.settled:
                continue
            ended = self._run.status().ended_at or 0.0
            # abs(), because the clock may have been set back since.
            if abs(SYSTEM_CLOCK.wall() - max(ended, operation.asked_at)) > STRANDED:
                what = f"the run ended before it could {operation.verb}"
                operation.end(Problem(409, "ended", what))

    def _forget(self) -> None:
        ended = [name for name, each in self._all.items() if each.over]
        for name in ended[: max(0, len(self._all) - KEPT)]:
            del self._all[name]
        self._keys = {key: asked for key, asked in self._keys.items() if asked[1] in self._all}


def _on(loop: asyncio.AbstractEventLoop, call: Callable[[], None]) -> Callable[[Future[Any]], None]:
    """Return a callback for a future that makes `call` on `loop`."""

    def done(_: Future[Any]) -> None:
        with suppress(RuntimeError):  # the server has been closed
            loop.call_soon_threadsafe(call)

    return done


def _problem(operation: Operation) -> Problem | None:
    if operation.future.cancelled():
        return Problem(409, "ended", f"{operation.verb} was cancelled before it was done")
    error = operation.future.exception()
    return None if error is None else problem_of(error, operation.verb)


def _progress(status: Status, seconds: float) -> dict[str, Any]:
    return {
        "seconds": max(0.0, seconds),
        "state": status.state,
        "phase": status.drain.phase if status.drain is not None else None,
        "queued": sum(edge.queued for edge in status.edges),
        "held": sum(node.held for node in status.nodes),
    }


__all__ = ["Operation", "Operations", "ServableRun"]
