"""Generate the Python loop that takes each item through several fused nodes, the members of a chain.

An exit is a port by which items leave the chain. The text of the loop contains nothing of the user's, because functions
and lists are its arguments; `f1_0` is function 0 of member 1. For a Map (member 0) before a Filter (member 1), it is:

    def chain(items, f0_0, f1_0, out0):
        for item in items:
            item0 = f0_0(item)
            if f1_0(item0):
                out0.append(item0)
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from streamweave_lab.graph.code.generated import generated_function


@dataclass(frozen=True)
class ChainLink:
    """A node of a chain, and what follows each of its output ports: another node, or the number of an exit."""

    member: int
    """The node's index among the members of the chain."""
    functions: int
    """How many functions it has."""
    follow: Sequence[ChainLink | int]
    decides: bool
    """False for a Map, whose only function replaces the item. True if the functions are predicates, one for each port.

    The last port may have none, and takes the other items. An item that no port takes is dropped.
    """


class CompiledLoop:
    """The compiled loop: `run(items, *functions, *outs)`, or `run(items, *functions, *outs, times, *out_times)`.

    The second form is for a `timed` loop, whose items have event times. `outs` and `out_times` are a list for each
    exit. If a function raises, the loop ends: everything from earlier items is then in the lists, and no later item was
    taken from the iterator `items`.
    """

    def __init__(self, first: ChainLink, exits: int, *, timed: bool) -> None:
        self._timed = timed
        self._member_by_line: dict[int, int] = {}
        """By line number: the member whose function that line calls."""
        self._input_variables: dict[int, str] = {}
        """By member: the variable that holds its input."""
        links = sorted(_links(first), key=lambda link: link.member)
        arguments = [f"f{link.member}_{number}" for link in links for number in range(link.functions)]
        arguments += [f"out{number}" for number in range(exits)]
        if timed:
            arguments += ["times", *(f"times{number}" for number in range(exits))]
        self._lines = [
            f"def chain(items, {', '.join(arguments)}):",
            "    for item, time in zip(items, times):" if timed else "    for item in items:",
        ]
        self._write(first, "item", depth=2)
        self.run: Callable[..., None] = generated_function("chain", "\n".join(self._lines), {})

    def member(self, line: int) -> int | None:
        """Return the member whose function this line of the loop calls; None if it calls none."""
        return self._member_by_line.get(line)

    def failed(self, error: BaseException) -> tuple[int, Any, BaseException] | None:
        """Return the member whose function raised `error`, its item, and the error; None if none raised it."""
        # The traceback begins in the caller of `run`, which has caught the error. The next frame is the loop's.
        traceback = error.__traceback__ and error.__traceback__.tb_next
        if traceback is None or (member := self.member(traceback.tb_lineno)) is None:
            return None
        return member, traceback.tb_frame.f_locals[self._input_variables[member]], error

    def _write(self, follow: ChainLink | int, item: str, depth: int) -> None:
        """Write the lines that pass the variable `item` to a node or an exit, indented by `depth` levels."""
        if isinstance(follow, int):
            self._write_exit(follow, item, depth)
        elif follow.decides:
            self._write_branches(follow, item, depth)
        else:
            self._input_variables[follow.member] = item
            call = f"f{follow.member}_0({item})"
            result = f"item{follow.member}"
            after = follow.follow[0]
            if isinstance(after, int):
                self._write_exit(after, call, depth, follow.member)
            else:
                self._line(depth, f"{result} = {call}", follow.member)
                self._write(after, result, depth)

    def _write_exit(self, exit_number: int, item: str, depth: int, member: int | None = None) -> None:
        """Write the lines that append the expression `item` to the list of an exit."""
        self._line(depth, f"out{exit_number}.append({item})", member)
        if self._timed:
            self._line(depth, f"times{exit_number}.append(time)")

    def _write_branches(self, link: ChainLink, item: str, depth: int) -> None:
        """Write an if statement with a branch for each port of a Filter or Route."""
        self._input_variables[link.member] = item
        for port, follow in enumerate(link.follow):
            if port < link.functions:
                self._line(depth, f"{'elif' if port else 'if'} f{link.member}_{port}({item}):", link.member)
            else:
                self._line(depth, "else:")
            self._write(follow, item, depth + 1)

    def _line(self, depth: int, text: str, member: int | None = None) -> None:
        """Add a line to the loop. `member` is the one whose function it calls, if it calls one."""
        self._lines.append("    " * depth + text)
        if member is not None:
            self._member_by_line[len(self._lines)] = member


def _links(follow: ChainLink | int) -> Iterator[ChainLink]:
    """Yield a node and all nodes after it."""
    if isinstance(follow, ChainLink):
        yield follow
        for further in follow.follow:
            yield from _links(further)
