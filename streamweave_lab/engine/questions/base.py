"""The base class of questions about a node."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Generic, Self, TypeVar

from pydantic import TypeAdapter, ValidationError

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.status.document import Status

A = TypeVar("A")


@dataclass(frozen=True)
class Question(ABC, Generic[A]):
    """A question about a node. Its fields are plain values, so that they fit into a URL; None means not given.

    The first line of a subclass's docstring describes its HTTP route. `__post_init__` may refuse with a ValueError.
    """

    name: ClassVar[str]
    """Its route is GET /<name>."""
    answer_type: ClassVar[type[Any]]
    """A frozen dataclass that can be read back from JSON."""
    is_in_status: ClassVar[bool] = False
    """Whether `without_nodes` gives the whole answer at any time, so that no shard is asked."""

    node: str

    @classmethod
    def read(cls, given: Mapping[str, Any]) -> Self:
        """Make the question from what a page or a client has sent. Raises: ValueError that names the field."""
        try:
            question: Self = adapter(cls).validate_python(dict(given))
        except ValidationError as error:
            first = error.errors()[0]
            raise ValueError(": ".join([*map(str, first["loc"]), first["msg"].removeprefix("Value error, ")])) from None
        return question

    def duration(self) -> float:
        """Return the seconds that the answer may take, besides the usual wait for a run's loop."""
        return 0.0

    @abstractmethod
    async def answer(self, run: Execution) -> A:
        """Answer on the loop of a run or of a shard; after the run's end, on any loop.

        The answer is redacted here, so that only what is shown leaves the process. Raises: ValueError to refuse.
        """

    @abstractmethod
    def combined(self, parts: Mapping[int, A]) -> A:
        """Join the answers of all shards, which are given by their numbers."""

    def without_nodes(self, status: Status) -> A:
        """Answer from the last Status of an ended run whose nodes are gone. Raises: ValueError if it cannot."""
        raise ValueError(f"run {status.graph!r} has ended, and its node {self.node!r} cannot be asked any more")


_adapters: Callable[[type], TypeAdapter[Any]] = cache(TypeAdapter)


def adapter(kind: type) -> TypeAdapter[Any]:
    """Return what reads a question or an answer from plain values, and writes it as such."""
    return _adapters(kind)
