"""Carry a question to the nodes of a run, wherever they are.

A `Question` is a request such as "what does this node hold?". It can `answer` from the nodes, or `without_nodes` from
the Status, the run's latest report on itself. `outcome_of` makes a call now, and returns a future with its outcome.

Each kind of run returns an `Insight` from its method `_insight`: `LocalInsight` (here) for nodes in this process,
`ClusterInsight` for nodes on workers, and `RemoteInsight` for a run behind an HTTP server. The console, the HTTP server
and methods such as `run.state_of` all ask through it, so none of them needs to know the kind of the run.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from streamweave_lab.engine.questions.base import Question
from streamweave_lab.helpers.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

T = TypeVar("T")


class Insight(Protocol):
    """The way by which questions reach the nodes of one run."""

    def ask(self, question: Question[T]) -> Future[T]:
        """Return the future of the answer, without waiting for it. May be called from any thread."""


def ask_run(run: Any, question: Question[T]) -> Future[T]:
    """Ask any run a question. A run without an Insight answers from its Status."""
    insight = insight_into(run)
    if insight is None:
        return outcome_of(lambda: question.without_insight(run))
    return insight.ask(question)


async def answer_of(run: Any, question: Question[T]) -> T:
    """Ask any run, and await the answer. A run on the caller's loop gets no turn before, so a look misses no item."""
    insight = insight_into(run)
    if isinstance(insight, LocalInsight) and insight.run.loop is asyncio.get_running_loop():
        return await question.answer(insight.run)
    return await asyncio.wrap_future(ask_run(run, question))


def insight_into(run: object) -> Insight | None:
    """Return the Insight of a run; None if it has no nodes to ask, as a run that has released them."""
    # `Run` is a public protocol, so a console or a server may be given an object of a class that lacks the method.
    make_insight: Callable[[], Insight | None] | None = getattr(run, "_insight", None)
    return None if make_insight is None else make_insight()


class LocalInsight:
    """The Insight of a run whose nodes are in this process."""

    def __init__(self, run: Execution) -> None:
        self.run = run
        self.ways_back = run.ways_back

    def ask(self, question: Question[T]) -> Future[T]:
        """Answer in this thread if the question allows that, and else on the run's event loop."""
        run = self.run
        answered = question.answer_at_once(run)
        if answered is not None:
            return answered
        if run.loop is not None and not run.lifecycle.over:
            return on_loop(run.loop, question.answer(run))
        # The loop of an ended run may be gone, so use that of the caller, or a new one.
        callers_loop = asyncio._get_running_loop()
        if callers_loop is None:
            return outcome_of(lambda: asyncio.run(question.answer(run)))
        return on_loop(callers_loop, question.answer(run))


def on_loop(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> Future[T]:
    """Begin `work` on a loop, from any thread. If the loop is closed, the future has that error."""
    try:
        return asyncio.run_coroutine_threadsafe(work, loop)
    except RuntimeError as error:
        work.close()
        failed: Future[T] = Future()
        failed.set_exception(error)
        return failed
