"""Carry a question, such as that of `run.state_of`, to the shards of a run on workers.

A shard is a copy of the graph that handles some of the keys. The console and the HTTP server get a `ClusterInsight`
from `ClusterRun._insight`, and call its `ask` from any thread.
"""

from __future__ import annotations

from asyncio import AbstractEventLoop
from concurrent.futures import Future
from typing import TypeVar, cast

from streamweave_lab.cluster.coordinator import shard_verbs
from streamweave_lab.cluster.coordinator.coordinator import Coordinator
from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.code import CodeQuestion
from streamweave_lab.engine.questions.going_back import BackQuestion
from streamweave_lab.engine.questions.incidents import IncidentsQuestion
from streamweave_lab.engine.questions.routing import on_loop
from streamweave_lab.engine.questions.settings import SettingsQuestion
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import outcome_of

T = TypeVar("T")


class ClusterInsight:
    """Answers questions about a run on workers.

    The shards search their own state and hide private data, so only what will be shown leaves a worker.
    """

    def __init__(self, cluster: Coordinator, loop: AbstractEventLoop) -> None:
        self._cluster = cluster
        self._loop = loop
        self.ways_back = cluster.ways_back

    def ask(self, question: Question[T]) -> Future[T]:
        """Answer from the graph or the Status if that is enough; else ask the shards, and join their answers.

        The Status is the run's latest report on itself, and `without_nodes` answers from it alone. `outcome_of` makes
        a call now, and returns a future with its result or error.
        """
        cluster = self._cluster
        if isinstance(question, SettingsQuestion):
            settings = outcome_of(lambda: question.from_graph(cluster.plan.graph, cluster.config, cluster.secrets))
            return cast("Future[T]", settings)
        if isinstance(question, CodeQuestion):
            code = outcome_of(lambda: question.from_graph(cluster.plan.graph, cluster.lifecycle, cluster.secrets))
            return cast("Future[T]", code)
        if isinstance(question, IncidentsQuestion):  # the coordinator judges the run
            incidents = outcome_of(lambda: question.among(cluster.trends.incidents(), SYSTEM_CLOCK.wall()))
            return cast("Future[T]", incidents)
        if isinstance(question, BackQuestion):
            return on_loop(self._loop, question.answer_from(cluster.ways_back))
        if cluster.lifecycle.over or question.is_in_status:
            return outcome_of(lambda: question.without_nodes(cluster.status))
        return on_loop(self._loop, shard_verbs.ask(cluster, question))
