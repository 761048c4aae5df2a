"""The Insight of a run on several workers."""

from __future__ import annotations

from asyncio import AbstractEventLoop
from concurrent.futures import Future
from typing import TypeVar

from streamweave_lab.cluster.coordinator import shard_verbs
from streamweave_lab.cluster.coordinator.coordinator import Coordinator
from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.peek import Peek, Peeked
from streamweave_lab.engine.questions.routing import GraphInsight, on_loop
from streamweave_lab.threads import outcome_of

T = TypeVar("T")


class ClusterInsight(GraphInsight):
    """Asks the shards for items. They search and redact, so only what is shown leaves a worker."""

    def __init__(self, cluster: Coordinator, loop: AbstractEventLoop) -> None:
        super().__init__(cluster.plan.graph, cluster.config, cluster.secrets)
        self._cluster, self._loop = cluster, loop

    def peek(self, asked: Peek) -> Future[Peeked]:
        """Ask for what has passed a port, on any shard, since the reader last asked."""
        return on_loop(self._loop, shard_verbs.peek(self._cluster, asked))

    def ask(self, question: Question[T]) -> Future[T]:
        """Ask all shards a question about a node, and join their answers."""
        if self._cluster.lifecycle.over or question.is_in_status:
            return outcome_of(lambda: question.without_nodes(self._cluster.status))
        return on_loop(self._loop, shard_verbs.ask(self._cluster, question))
