"""Ask a run about its items and its nodes, wherever the run is."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, Protocol, TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.peek import Peek, Peeked
from streamweave_lab.engine.questions.settings import NodeSettings, settings_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.threads import outcome_of

T = TypeVar("T")


class Insight(Protocol):
    """Questions to one run. They may be asked from any thread, and never wait."""

    def peek(self, asked: Peek) -> Future[Peeked]:
        """Ask for what has passed a port since the reader last asked."""

    def settings(self, node: str) -> Future[NodeSettings]:
        """Ask what a node was made with."""

    def ask(self, question: Question[T]) -> Future[T]:
        """Ask a question about a node."""


def ask_run(run: Any, question: Question[T]) -> Future[T]:
    """Ask any run a question. One without an Insight answers what its Status tells."""
    insight = insight_into(run)
    return outcome_of(lambda: question.without_nodes(run.status())) if insight is None else insight.ask(question)


def insight_into(run: object) -> Insight | None:
    """Return the Insight of a run; None if its class has none."""
    if (execution := getattr(run, "execution", None)) is not None:  # a server has only a link to its LocalRun
        return _LocalInsight(execution)
    make: Callable[[], Insight] | None = getattr(run, "_insight", None)
    return None if make is None else make()


class GraphInsight:
    """Describes the nodes of a graph that this process has."""

    def __init__(self, graph: Graph, config: Config | None, secrets: Secrets) -> None:
        self._graph, self._secrets = graph, secrets
        self._fields = () if config is None else tuple(config.provenance())

    def settings(self, node: str) -> Future[NodeSettings]:
        """Return what a node was made with, at once."""
        redacts = self._graph.redact is not show_item
        return outcome_of(lambda: settings_of(self._graph[node], self._fields, self._secrets, redacts=redacts))


class _LocalInsight(GraphInsight):
    def __init__(self, run: Execution) -> None:
        super().__init__(run.graph, run.config, run.secrets)
        self._run = run

    def peek(self, asked: Peek) -> Future[Peeked]:
        run = self._run
        with suppress(RuntimeError):  # this thread has no loop
            if run.loop is asyncio.get_running_loop():
                return outcome_of(lambda: run.peeks.take(asked))
        if run.loop is None or run.lifecycle.over:  # its loop may be gone
            return outcome_of(lambda: run.peeks.rest(asked))

        async def take() -> Peeked:
            return run.peeks.take(asked)

        return on_loop(run.loop, take())

    def ask(self, question: Question[T]) -> Future[T]:
        run = self._run
        if run.loop is not None and not run.lifecycle.over:
            return on_loop(run.loop, question.answer(run))
        try:  # its loop may be gone
            loop = asyncio.get_running_loop()
        except RuntimeError:
            return outcome_of(lambda: asyncio.run(question.answer(run)))
        return on_loop(loop, question.answer(run))


def on_loop(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> Future[T]:
    """Begin `work` on a loop. If the loop is closed, the future has that error."""
    try:
        return asyncio.run_coroutine_threadsafe(work, loop)
    except RuntimeError as error:
        work.close()
        failed: Future[T] = Future()
        failed.set_exception(error)
        return failed
