"""The Insight of a run in another process."""

from __future__ import annotations

from asyncio import AbstractEventLoop
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import asdict
from typing import TypeVar
from urllib.parse import urlencode

from streamweave_lab.engine.questions.base import Question, adapter
from streamweave_lab.engine.questions.routing import on_loop
from streamweave_lab.errors import RemoteError
from streamweave_lab.http.client.client import ANSWER_SECONDS, HttpClient, RefusedRequest
from streamweave_lab.status.document import Status
from streamweave_lab.threads import outcome_of

T = TypeVar("T")


class RemoteInsight:
    """Asks the server of a run. It searches and redacts, so only what is shown leaves its process."""

    def __init__(self, http: HttpClient, loop: AbstractEventLoop, status: Callable[[], Status]) -> None:
        self._http, self._loop, self._status = http, loop, status

    def ask(self, question: Question[T]) -> Future[T]:
        """Send the question to its route, or answer it from the last Status if the run has ended."""
        seconds = ANSWER_SECONDS
        if not question.is_quick:
            status = self._status()
            if status.ended_at is not None:  # its process is gone, or soon will be
                return outcome_of(lambda: question.without_nodes(status))
            seconds += question.duration() + ANSWER_SECONDS + 1  # the server waits 10 s for its run, and then says why
        return on_loop(self._loop, self._get(question, seconds))

    async def _get(self, question: Question[T], seconds: float) -> T:
        path = f"/{question.name}"
        query = {name: value for name, value in asdict(question).items() if value is not None}
        try:
            body = await self._http.get(f"{path}?{urlencode(query, errors='replace')}", seconds=seconds)
            found: T = adapter(question.answer_type).validate_python(body)
        except RefusedRequest as refused:
            if refused.kind == "refused":
                raise ValueError(str(refused)) from None
            older = f"the run's process does not answer GET {path}; do both processes have the same version?"
            raise RemoteError(older if refused.status == 404 else str(refused)) from None
        return found
