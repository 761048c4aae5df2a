"""Ask a remote run for a verb, and make sure that it is carried out only once, even if answers are lost."""

from __future__ import annotations

import asyncio
import random
from typing import Any
from uuid import uuid4

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.form import Form
from streamweave_lab.config.history import History
from streamweave_lab.errors import NotAllowedError, RemoteError, UnreachableError
from streamweave_lab.http.client import decoding
from streamweave_lab.http.client.client import (
    PLAN_SECONDS,
    WAIT_SECONDS,
    BusyError,
    HttpClient,
    LostError,
    RefusedRequest,
)
from streamweave_lab.http.client.polling import StatusPoller

PATIENCE = 30.0
"""Seconds for which a request is repeated after its answer was lost."""
_RETRY_SECONDS = 0.5
_FIRST_WAIT = 1.0
"""Seconds that the server waits for the end of an operation before it answers for the first time."""
_ENDING = {"drain", "suspend", "stop"}


class VerbCaller:
    """Asks one run for verbs. Use it only on the background loop."""

    def __init__(self, name: str, client: HttpClient, poller: StatusPoller) -> None:
        self._name, self._client, self._poller = name, client, poller

    async def call(self, verb: str, body: dict[str, Any]) -> Any:
        """Return the report of a verb. Raises: UnreachableError, and the errors of a run in this process."""
        if self._poller.closed:
            raise UnreachableError(f"run {self._name!r} has been detached: it was not asked to {verb}")
        try:
            result = await (self._plan() if verb == "plan" else self._carry_out(verb, body))
        except LostError as error:
            raise UnreachableError(f"run {self._name!r} could not be asked to {verb}: {error}") from None
        except RefusedRequest as refused:
            raise decoding.error(refused, self._name, verb) from None
        report = decoding.report(verb, result)
        if verb != "plan":
            await self._refresh_status(verb, report)
        return report

    async def history(self) -> History:
        """Return the configuration versions. Raises: UnreachableError, RemoteError."""
        try:
            return decoding.history(await self._client.get("/config/history"))
        except LostError as error:
            raise UnreachableError(f"run {self._name!r} could not be asked for its history: {error}") from None
        except RefusedRequest as refused:
            raise decoding.error(refused, self._name, "return its history") from None

    async def form(self) -> Form | None:
        """Return the form of the settings; None if the process is too old to have one. Raises: RemoteError."""
        if self._poller.closed:
            raise UnreachableError(f"run {self._name!r} has been detached")
        try:
            return decoding.form(await self._client.get("/config/form"))
        except RefusedRequest as refused:
            if refused.status == 404:
                return None
            raise decoding.error(refused, self._name, "describe its settings") from None

    async def _plan(self) -> Any:
        return await self._client.get("/plan", seconds=PLAN_SECONDS)

    async def _carry_out(self, verb: str, body: dict[str, Any]) -> Any:
        """Begin the operation, and return its result when it has ended."""
        operation = await self._begin(verb, body)
        give_up = SYSTEM_CLOCK.now() + PATIENCE
        while operation.get("state") == "running":
            try:
                operation = await self._client.get(f"/operations/{operation['id']}", WAIT_SECONDS)
                give_up = SYSTEM_CLOCK.now() + PATIENCE
            except (LostError, BusyError) as error:
                await self._pause(verb, error, give_up)
            except RefusedRequest as refused:
                if refused.status != 404:
                    raise
                raise UnreachableError(
                    f"run {self._name!r} was asked to {verb}, but its process was replaced before the end: "
                    f"the result is not known"
                ) from None
        if operation.get("state") == "failed":
            problem = operation.get("problem") or {}
            raise RefusedRequest(int(problem.get("status", 500)), problem)
        return operation.get("result")

    async def _begin(self, verb: str, body: dict[str, Any]) -> dict[str, Any]:
        """Ask for the verb. If the answer is lost, ask again with the same key: then nothing is carried out twice."""
        key, sent = uuid4().hex, False
        asked_of, give_up = self._poller.last.started_at, SYSTEM_CLOCK.now() + PATIENCE
        while True:
            try:
                if sent:
                    await self._check_same_process(asked_of, verb)
                operation: dict[str, Any] = await self._client.post(f"/{verb}", body, key, _FIRST_WAIT)
            except NotAllowedError as error:
                if sent:
                    raise self._unknown(verb, error) from None
                raise NotAllowedError(f"run {self._name!r} was not asked to {verb}: {error}") from None
            except (LostError, BusyError) as error:
                sent = sent or (isinstance(error, LostError) and error.sent)
                if not sent and isinstance(error, LostError):
                    raise UnreachableError(f"run {self._name!r} was not asked to {verb}: {error}") from None
                await self._pause(verb, error, give_up)
            else:
                return operation

    async def _check_same_process(self, asked_of: float | None, verb: str) -> None:
        """Raise UnreachableError if the process was replaced: a new one does not know the key."""
        status = await self._poller.refresh()
        if status.started_at != asked_of:
            raise UnreachableError(
                f"run {self._name!r} was asked to {verb}, but its process was replaced before it answered: "
                f"the new process was not asked"
            )

    async def _pause(self, verb: str, error: LostError | BusyError, give_up: float) -> None:
        """Wait before the next attempt. Raises: UnreachableError if there is no time left for one."""
        if SYSTEM_CLOCK.now() > give_up or self._poller.closed:
            raise self._unknown(verb, error) from None
        longest = error.seconds if isinstance(error, BusyError) else _RETRY_SECONDS
        await asyncio.sleep(longest * random.uniform(0.5, 1.0))  # noqa: S311 - not a secret

    def _unknown(self, verb: str, error: Exception) -> UnreachableError:
        return UnreachableError(f"run {self._name!r} was asked to {verb}, but the result is not known: {error}")

    async def _refresh_status(self, verb: str, report: Any) -> None:
        """Ask for the Status at once, so that the caller sees what the verb has changed."""
        try:
            await self._poller.refresh()
        except (RemoteError, RefusedRequest):
            if verb in _ENDING and getattr(report, "committed", True):
                state = {"state": "stopped", "ready": False, "reasons": ("stopped",), "causes": ("state",)}
                self._poller.ended(self._poller.last.model_copy(update=state))


__all__ = ["VerbCaller"]
