"""Send a verb (a command such as "drain" or "pause") to a run in another process, and wait for its report.

`RemoteRun` calls this for each of its commands. The POST begins an "operation" on the server, which is then polled
until it has ended. The report is the operation's result: the object that the same method of a local run returns.

A verb is carried out at most once. If an answer is lost, the POST is repeated with the same idempotency key, but only
to the same process. Error messages say whether the run "was not asked", or was asked with an unknown result.
Only a verb that ends the run is also sent to a standby that has taken over: a second one waits for the same end.

The HttpClient raises LostError if no answer came, BusyError if the server asks for fewer requests, and RefusedRequest
for another refusal. `decoding` turns the server's JSON into reports and errors.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from random import SystemRandom
from typing import Any
from uuid import uuid4

from streamweave_lab.config.form import Form
from streamweave_lab.config.history import History
from streamweave_lab.engine.verbs.table import VERBS
from streamweave_lab.errors import NotAllowedError, RemoteError, UnreachableError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.http.client import decoding
from streamweave_lab.http.client.client import BusyError, LostError, RefusedRequest
from streamweave_lab.http.client.leader import RunClient
from streamweave_lab.http.client.polling import StatusPoller
from streamweave_lab.status.condition import readiness, reason
from streamweave_lab.status.shards.parts import stands_by

RETRY_FOR_SECONDS = 30.0
"""Seconds for which a request is repeated after its answer was lost."""
_RETRY_PAUSE_SECONDS = 0.5
_FIRST_WAIT_SECONDS = 1.0
"""Seconds that the server waits for the end of an operation before it answers for the first time."""
WAIT_SECONDS = 20.0
"""The same for each later poll of the operation."""
PLAN_SECONDS = 15.0
"""The longest time for the verb "plan". It changes nothing, so it is a plain GET without an operation."""


class VerbCaller:
    """Asks one run for verbs. Use it only on the event loop of its HttpClient."""

    def __init__(self, run_name: str, client: RunClient, poller: StatusPoller) -> None:
        self._run_name = run_name
        self._client = client
        self._poller = poller
        """Keeps the run's latest Status. It is closed once the user has detached from the run."""

    async def call(self, verb: str, body: dict[str, Any]) -> Any:
        """Return the report of a verb. Raises: UnreachableError, and the errors that a local run would raise."""
        if self._poller.closed:
            raise UnreachableError(f"run {self._run_name!r} has been detached: it was not asked to {verb}")
        try:
            if VERBS[verb].method == "GET":
                return decoding.report(verb, await self._client.get(f"/{verb}", seconds=PLAN_SECONDS))
            may_be_taken_over = self._client.has_standby and await self._wait_for_leader()
            carry_out = self._end_run if may_be_taken_over and VERBS[verb].ends_run else self._carry_out
            report = await carry_out(verb, body)
        except LostError as error:
            raise UnreachableError(f"run {self._run_name!r} could not be asked to {verb}: {error}") from None
        except RefusedRequest as refused:
            if "when" in body and "breakpoint" not in self._poller.last.model_fields_set:
                raise decoding.too_old(self._run_name, "have a breakpoint") from None
            raise decoding.error(refused, self._run_name, verb) from None
        await self._refresh_status(verb, report)
        return report

    async def history(self) -> History:
        """Return the configuration versions. Raises: UnreachableError, RemoteError."""
        try:
            return decoding.history(await self._client.get("/config/history"))
        except LostError as error:
            raise UnreachableError(f"run {self._run_name!r} could not be asked for its history: {error}") from None
        except RefusedRequest as refused:
            raise decoding.error(refused, self._run_name, "return its history") from None

    async def form(self) -> Form | None:
        """Return the form of the settings; None if the process is too old to have one. Raises: RemoteError."""
        if self._poller.closed:
            raise UnreachableError(f"run {self._run_name!r} has been detached")
        try:
            return decoding.read(Form, await self._client.get("/config/form"), "the form of the settings")
        except RefusedRequest as refused:
            if refused.status == 404:
                return None
            raise decoding.error(refused, self._run_name, "describe its settings") from None

    async def _wait_for_leader(self) -> bool:
        """Wait for a fresh Status of a leader, for as long as a takeover may take. Return whether one leads now."""
        deadline = SYSTEM_CLOCK.now() + RETRY_FOR_SECONDS
        while SYSTEM_CLOCK.now() < deadline and not self._poller.closed:
            with suppress(UnreachableError):
                if not stands_by(await self._poller.refresh()):
                    return not self._poller.settled
            await asyncio.sleep(_RETRY_PAUSE_SECONDS)
        return False

    async def _end_run(self, verb: str, body: dict[str, Any]) -> Any:
        """Ask each new leader for a verb that ends the run, and return the report of the one that has ended it."""
        began = SYSTEM_CLOCK.now()
        while True:
            leader = self._leader()
            asked = asyncio.create_task(self._carry_out(verb, body))
            try:
                while not asked.done() and self._leader() == leader:
                    await asyncio.wait([asked], timeout=_RETRY_PAUSE_SECONDS)
            finally:
                asked.cancel()
            report = asked.result() if asked.done() and asked.exception() is None else None
            if report is None or getattr(report, "failure", None) or getattr(report, "problem", None):
                await self._wait_for_leader()  # the process may have been deposed
            if asked.done() and self._leader() == leader and (report or not self._poller.settled):
                return replace(asked.result(), seconds=SYSTEM_CLOCK.now() - began)
            if self._poller.settled:
                return decoding.report_of_end(verb, self._poller.last, SYSTEM_CLOCK.now() - began)

    def _leader(self) -> tuple[float | None, int]:
        """Return a value that changes with each takeover."""
        last = self._poller.last
        return last.started_at, last.cluster.term if last.cluster else 0

    async def _carry_out(self, verb: str, body: dict[str, Any]) -> Any:
        """Begin the operation, and return its report when it has ended."""
        operation = await self._begin(verb, body)
        deadline = SYSTEM_CLOCK.now() + RETRY_FOR_SECONDS
        while operation.get("state") == "running":
            try:
                operation = await self._client.get(f"/operations/{operation['id']}", wait=WAIT_SECONDS)
                deadline = SYSTEM_CLOCK.now() + RETRY_FOR_SECONDS
            except (LostError, BusyError) as error:
                await self._sleep_before_retry(verb, error, deadline)
            except RefusedRequest as refused:
                if refused.status != 404:  # 404 means that the process does not know the operation
                    raise
                raise UnreachableError(
                    f"run {self._run_name!r} was asked to {verb}, but its process was replaced before the end: "
                    f"the result is not known"
                ) from None
        if operation.get("state") == "failed":
            problem = operation.get("problem") or {}
            raise RefusedRequest(int(problem.get("status", 500)), problem)
        return decoding.report(verb, operation.get("result"))

    async def _begin(self, verb: str, body: dict[str, Any]) -> dict[str, Any]:
        """Ask for the verb. If the answer is lost, ask again with the same key: then nothing is carried out twice."""
        key = uuid4().hex
        may_have_arrived = False
        started_at = self._poller.last.started_at  # identifies the process that is asked
        deadline = SYSTEM_CLOCK.now() + RETRY_FOR_SECONDS
        while True:
            try:
                if may_have_arrived:
                    await self._check_same_process(started_at, verb)
                operation: dict[str, Any] = await self._client.post(f"/{verb}", body, key, wait=_FIRST_WAIT_SECONDS)
            except NotAllowedError as error:
                if may_have_arrived:
                    raise self._unknown_result_error(verb, error) from None
                raise NotAllowedError(f"run {self._run_name!r} was not asked to {verb}: {error}") from None
            except BusyError as error:
                await self._sleep_before_retry(verb, error, deadline)
            except LostError as error:
                may_have_arrived = may_have_arrived or error.sent  # False if the request never left
                if not may_have_arrived:
                    raise UnreachableError(f"run {self._run_name!r} was not asked to {verb}: {error}") from None
                await self._sleep_before_retry(verb, error, deadline)
            else:
                return operation

    async def _check_same_process(self, started_at: float | None, verb: str) -> None:
        """Raise UnreachableError if the process was replaced: a new one does not know the key."""
        status = await self._poller.refresh()
        if status.started_at != started_at:
            raise UnreachableError(
                f"run {self._run_name!r} was asked to {verb}, but its process was replaced before it answered: "
                f"the new process was not asked"
            )

    async def _sleep_before_retry(self, verb: str, error: LostError | BusyError, deadline: float) -> None:
        """Wait before the next attempt. Raises: UnreachableError if there is no time left for one."""
        if SYSTEM_CLOCK.now() > deadline or self._poller.closed:
            raise self._unknown_result_error(verb, error) from None
        longest_pause = error.seconds if isinstance(error, BusyError) else _RETRY_PAUSE_SECONDS
        await asyncio.sleep(longest_pause * SystemRandom().uniform(0.5, 1.0))

    def _unknown_result_error(self, verb: str, error: Exception) -> UnreachableError:
        return UnreachableError(f"run {self._run_name!r} was asked to {verb}, but the result is not known: {error}")

    async def _refresh_status(self, verb: str, report: Any) -> None:
        """Ask for the Status at once, so that the caller sees what the verb has changed."""
        try:
            await self._poller.refresh()
        except (RemoteError, RefusedRequest):
            # After a verb that ends the run, the process may have exited already. Then the report proves the end,
            # unless it is that of a suspend whose checkpoint was not written. Only a suspend's report has `committed`.
            if VERBS[verb].ends_run and getattr(report, "committed", True):
                state = {"state": "stopped", **readiness(reason("state", "stopped"))}
                if not self._poller.settled:
                    self._poller.accept(self._poller.last.model_copy(update=state))
