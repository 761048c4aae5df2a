"""Choice: which dead letters a verb is about. It is checked against the graph, and then sent to where they are."""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import dataclass
from inspect import iscoroutinefunction
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import condition_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.showing import did_you_mean, how_many, show, some_of
from streamweave_lab.operators.dead_letters.groups import error_name
from streamweave_lab.operators.dead_letters.node import TRAIT, DeadLetters
from streamweave_lab.status.document import Status

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

Where = Expression | Callable[[Any], object]


class Chosen(NamedTuple):
    """The numbers of the chosen letters, the oldest first, and a clause if the choice may not be what was meant."""

    numbers: list[int]
    problem: str | None


@dataclass(frozen=True)
class Choice:
    """The letters of the node `sink` that meet all conditions which are not None."""

    sink: str
    node: str | None = None
    port: str | None = None
    """The input of `node` to which they belong."""
    error: str | None = None
    where: Where | None = None

    def letters_in(self, run: Execution) -> DeadLetters:
        """Return the running sink."""
        return cast("DeadLetters", run.core.by_name[self.sink].node)

    def choosing(self, run: Execution) -> Generator[None, None, Chosen]:
        """Find the letters, and yield for pauses. One on which `where` raises is not chosen."""
        meets = condition_of(self.where) if isinstance(self.where, Expression) else self.where
        numbers: list[int] = []
        groups: dict[tuple[str, str], None] = {}
        unjudged, first_error = 0, ""
        for number, failure in self.letters_in(run)._by_number.copy().items():
            groups[failure.node, error_name(failure)] = None
            try:
                is_in_group = self.node in (None, failure.node) and self.error in (None, error_name(failure))
                if is_in_group and (meets is None or meets(failure.item)):
                    numbers.append(number)
            except user_failure() as error:
                unjudged += 1
                first_error = first_error or run.events.texts.error(error)
            yield
        if unjudged:
            return Chosen(numbers, f"where= failed on {how_many(unjudged, 'letter')}, first with {first_error}")
        if groups and not numbers:
            kinds = some_of([f"{error} of {node}" for node, error in groups], 5)
            return Chosen(numbers, f"none was chosen among its letters, which are {kinds}")
        return Chosen(numbers, None)


def letter_counts(status: Status) -> dict[str, int]:
    """Return how many letters each DeadLetters node has."""
    return {node.name: node.state_keys or 0 for node in status.nodes if TRAIT in node.traits}


def why_no_dead_letters(graph: Graph, name: object) -> str | None:
    """Return why a name is not that of a DeadLetters node of the graph; None if it is."""
    sinks = [node.name for node in graph if facts_of(node).keeps == "failures"]
    if name in sinks:
        return None
    otherwise = f"it has {some_of(sinks)}" if sinks else 'connect one, as in parse.error >> sw.DeadLetters("dead")'
    return f"{graph.name} has no DeadLetters named {show(name, 80)}; {did_you_mean(str(name), sinks, otherwise, repr)}"


def checked_choice(graph: Graph, sink: str, node: str | None, error: object, where: Where | None) -> Choice:
    """Return the choice that the arguments of a verb describe. Raises: ValueError, TypeError."""
    if problem := why_no_dead_letters(graph, sink):
        raise ValueError(problem)
    error = error_named(error)
    if not isinstance(node, str | None):
        raise TypeError(f"node= takes the name of the node that has refused the items; it got {show(node, 80)}")
    if not isinstance(where, Expression):
        check_function("where", where)
    name, _, port = (node or "").rpartition(".")
    if node not in graph.nodes and name in graph.nodes and port in graph[name].inputs:
        return Choice(sink, name, port, error, where)
    return Choice(sink, node, None, error, where)


def error_named(error: object) -> str | None:
    """Return the argument `error` as the name of a class. Raises: TypeError."""
    if isinstance(error, type) and issubclass(error, BaseException):
        return error.__name__
    if not isinstance(error, str | None):
        raise TypeError(f'error= takes a class of errors or its name, such as "ValueError"; it got {show(error, 80)}')
    return error


def check_function(argument: str, function: object) -> None:
    """Raise TypeError unless this is None or a plain function."""
    if function is not None and (not callable(function) or iscoroutinefunction(function)):
        raise TypeError(f"{argument}= takes a function of an item that is not async; it got {show(function, 80)}")
