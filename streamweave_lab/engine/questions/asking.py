"""The methods with which users ask any run about a node."""

from __future__ import annotations

import asyncio
from enum import Enum
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.durations import Duration, as_seconds
from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.profile import ProfileQuestion
from streamweave_lab.engine.questions.routing import Insight, ask_run
from streamweave_lab.engine.questions.state import StateQuestion
from streamweave_lab.operators.contents.key_texts import key_text
from streamweave_lab.status.lateness.advice import lateness_in
from streamweave_lab.status.lateness.answer import Lateness

if TYPE_CHECKING:
    from streamweave_lab.status.document import Status
    from streamweave_lab.status.node_contents import NodeContents
    from streamweave_lab.status.profile import Profile

A = TypeVar("A")


class Asking:
    """The questions that a run answers: in this process, on workers, or in another process."""

    if TYPE_CHECKING:

        def status(self) -> Status:
            """Return the run as it is now."""

    async def state_of(self, node: str, key: Any = ...) -> NodeContents:
        """Return what a node holds: how many keys, and the largest; or the value, open windows and timers of `key`.

            await run.state_of("means", key="kitchen")

        The run goes on meanwhile. The answer is text, as far as the graph's `redact` allows; `run[node].to_pandas()`
        has the values themselves.

        Raises: KeyError for an unknown node; ValueError if `redact` hides the key, if the node has no keys to look up,
        or if the run has ended in another process.
        """
        if isinstance(key, Enum) and isinstance(key, str | int):  # it equals its value, which the node may have instead
            key = key.value
        found = await self._answer(StateQuestion(node, None if key is ... else key_text(key)))
        if found.has_ended:
            raise ValueError(found.summary)
        return found

    def lateness(self, node: str | None = None) -> Lateness:
        """Return how late items come, a few of them, and which `lag` would keep them. Also after the run's end.

        `node` is a window or another node that goes by event time, or its source. Without it, the answer is about the
        node that needs the most. Raises: KeyError for an unknown node; ValueError if no item can be late there.
        """
        return lateness_in(self.status(), node)

    async def profile(self, node: str, seconds: Duration = 3) -> Profile:
        """Watch a node for `seconds`, at most 60, and return the lines of your code with their share of its time.

        For the last half second the node is much slower. An idle, paused or ended run gives a profile without lines,
        whose `summary` says why.

        Raises: KeyError for an unknown node; ValueError for a wrong number of seconds.
        """
        return await self._answer(ProfileQuestion(node, as_seconds("profile", "seconds", seconds)))

    def _insight(self) -> Insight | None:
        """Return the way to the run's nodes. A run that has nodes overrides this; without, its Status answers."""
        return None

    async def _answer(self, question: NodeQuestion[A]) -> A:
        """Raises: KeyError for an unknown node; ValueError if the run cannot answer."""
        self.status().node(question.node)
        return await asyncio.wrap_future(ask_run(self, question))
