"""Send a question, such as that of `run.state_of`, to a run in another process.

A `Question` is a dataclass that asks a run for something without changing it. Each class has a route GET /<name>, and
its fields go into the URL's query. Every kind of run has an "Insight", an object that takes questions to the run's
nodes; `RemoteInsight` is that of an attached run. The server hides sensitive values before it answers.
"""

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
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.http.client.client import ANSWER_SECONDS, HttpClient, RefusedRequest
from streamweave_lab.status.document import Status

T = TypeVar("T")

_SERVER_WAIT_SECONDS = 10.0
"""How long the server waits for a blocked run, before it answers that the run is blocked."""


class RemoteInsight:
    """Asks the server of a run. `status` returns the latest Status that was polled. Any thread may call `ask`."""

    def __init__(self, http: HttpClient, loop: AbstractEventLoop, status: Callable[[], Status]) -> None:
        self._http = http
        self._loop = loop
        """The background loop that sends the requests."""
        self._latest_status = status

    def ask(self, question: Question[T]) -> Future[T]:
        """Send the question to its route, or answer it from the last Status if the run has ended."""
        seconds = ANSWER_SECONDS
        # The server answers a quick question without the nodes, even after the run's end. Others need more care.
        if not question.is_quick:
            status = self._latest_status()
            if status.ended_at is not None:  # its process is gone, or soon will be
                return outcome_of(lambda: question.without_nodes(status))  # a future that is done already
            # `duration` is what the question itself takes. Wait longer than the server, to get its explanation.
            seconds = question.duration() + _SERVER_WAIT_SECONDS + 1
        return on_loop(self._loop, self._get(question, seconds))

    async def _get(self, question: Question[T], seconds: float) -> T:
        """Send the question, and wait at most `seconds` for its answer. Raises: ValueError, RemoteError."""
        path = f"/{question.name}"
        query = {name: value for name, value in asdict(question).items() if value is not None}
        try:
            body = await self._http.get(f"{path}?{urlencode(query, errors='replace')}", seconds=seconds)
            answer: T = adapter(question.answer_type).validate_python(body)
        except RefusedRequest as refused:
            if refused.kind == "refused":  # the question itself is wrong, so raise what a local run would
                raise ValueError(str(refused)) from None
            version_hint = f"the run's process does not answer GET {path}; do both processes have the same version?"
            raise RemoteError(version_hint if refused.status == 404 else str(refused)) from None
        return answer
