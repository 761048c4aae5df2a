"""The Insight of a run in another process."""

from __future__ import annotations

from asyncio import AbstractEventLoop
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import asdict
from typing import Any, TypeVar
from urllib.parse import urlencode

from streamweave_lab.engine.questions.base import Question, adapter
from streamweave_lab.engine.questions.peek import Peek, Peeked
from streamweave_lab.engine.questions.routing import on_loop
from streamweave_lab.engine.questions.settings import NodeSettings
from streamweave_lab.errors import RemoteError
from streamweave_lab.http.client.client import ANSWER_SECONDS, HttpClient, RefusedRequest
from streamweave_lab.status.document import Status
from streamweave_lab.threads import outcome_of

T = TypeVar("T")


class RemoteInsight:
    """Asks the server of a run. It searches and redacts, so only what is shown leaves its process."""

    def __init__(self, http: HttpClient, loop: AbstractEventLoop, status: Callable[[], Status]) -> None:
        self._http, self._loop, self._status = http, loop, status

    def peek(self, asked: Peek) -> Future[Peeked]:
        """Ask for what has passed a port since the reader last asked."""
        return on_loop(self._loop, self._get(Peeked, "/items", asdict(asked)))

    def settings(self, node: str) -> Future[NodeSettings]:
        """Ask what a node was made with."""
        return on_loop(self._loop, self._get(NodeSettings, "/arguments", {"node": node}))

    def ask(self, question: Question[T]) -> Future[T]:
        """Ask a question about a node."""
        if (status := self._status()).ended_at is not None:  # its process is gone, or soon will be
            return outcome_of(lambda: question.without_nodes(status))
        query = {name: value for name, value in asdict(question).items() if value is not None}
        seconds = question.duration() + ANSWER_SECONDS + 1  # the server waits 10 s for its run, and then says why
        return on_loop(self._loop, self._get(question.answer_type, f"/{question.name}", query, seconds))

    async def _get(self, kind: type[T], path: str, query: dict[str, Any], seconds: float = 0.0) -> T:
        try:
            url = f"{path}?{urlencode(query, errors='replace')}"
            found: T = adapter(kind).validate_python(await self._http.get(url, seconds=ANSWER_SECONDS + seconds))
        except RefusedRequest as refused:
            if refused.kind == "refused":
                raise ValueError(str(refused)) from None
            older = f"the run's process does not answer GET {path}; do both processes have the same version?"
            raise RemoteError(older if refused.status == 404 else str(refused)) from None
        return found
