"""Run quick Maps, Filters and Routes in a row as one compiled loop.

The text of the loop contains nothing of the user's: functions and lists are its arguments. A chain does what its nodes
would have done in turns that follow each other, and counters, failures and watermarks show the same.

Whenever someone could notice a difference, the nodes take their turns one by one: when an edge of theirs is tapped or
not empty, when one of them is waiting for a restart or drilled, or when an exit has no room. So unlike the operator
chains of Flink, chains make no difference to how a graph is drawn or looks.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence, Sized
from dataclasses import dataclass
from operator import length_hint
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from streamweave_lab.engine.core.batch_size import TURN_SECONDS
from streamweave_lab.engine.core.columns.plan import ColumnsChannel
from streamweave_lab.engine.core.interfaces import BLOCKED, IDLE, Turns
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.code.generated import generated_function
from streamweave_lab.operators.map import Filter, Map
from streamweave_lab.operators.route import Route

if TYPE_CHECKING:
    from types import FrameType

    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.core.channel import Channel


@dataclass(frozen=True)
class Link:
    """A node of a chain, and what follows each of its ports: another node, or the number of an exit.

    If the node `decides`, its functions are the predicates of its ports. The last port may have none, and an item that
    no port takes is dropped. Otherwise the result of its only function replaces the item.
    """

    member: int
    """Its place in the chain."""
    functions: int
    follow: Sequence[Link | int]
    decides: bool


class Program:
    """The compiled loop: `run(items, *functions, *outs)`, or `run(items, *functions, *outs, times, *out_times)`.

    `outs` and `out_times` are a list for each exit. If a function raises, the loop ends: everything from earlier items
    is then in the lists, and no later item was taken from the iterator `items`.
    """

    def __init__(self, first: Link, exits: int, *, timed: bool) -> None:
        self._timed = timed
        self._members: dict[int, int] = {}
        """The lines of the loop."""
        self._given: dict[int, str] = {}
        """The variable that holds the input of a member."""
        links = sorted(_links(first), key=lambda link: link.member)
        arguments = [f"f{link.member}_{number}" for link in links for number in range(link.functions)]
        arguments += [f"out{number}" for number in range(exits)]
        arguments += ["times", *(f"times{number}" for number in range(exits))] if timed else []
        self._lines = [
            f"def chain(items, {', '.join(arguments)}):",
            "    for item, time in zip(items, times):" if timed else "    for item in items:",
        ]
        self._write(first, "item", 2)
        self.run: Callable[..., None] = generated_function("chain", "\n".join(self._lines), {})

    def member(self, line: int) -> int | None:
        """The member whose function a line of the loop calls, if it calls one."""
        return self._members.get(line)

    def failed(self, error: BaseException) -> tuple[int, Any, BaseException] | None:
        """Return whose function raised `error`, and on which item. None if no function of the loop did."""
        at = error.__traceback__ and error.__traceback__.tb_next  # the frame behind that of the loop's caller
        member = at and self.member(at.tb_lineno)
        if at is None or member is None:
            return None
        return member, at.tb_frame.f_locals[self._given[member]], error

    def _write(self, follow: Link | int, item: str, depth: int) -> None:
        if isinstance(follow, int):
            self._leave(follow, item, depth)
        elif follow.decides:
            self._decide(follow, item, depth)
        else:
            self._given[follow.member] = item
            call, made, after = f"f{follow.member}_0({item})", f"item{follow.member}", follow.follow[0]
            if isinstance(after, int):
                self._leave(after, call, depth, follow.member)
            else:
                self._line(depth, f"{made} = {call}", follow.member)
                self._write(after, made, depth)

    def _leave(self, by: int, item: str, depth: int, member: int | None = None) -> None:
        self._line(depth, f"out{by}.append({item})", member)
        if self._timed:
            self._line(depth, f"times{by}.append(time)")

    def _decide(self, link: Link, item: str, depth: int) -> None:
        self._given[link.member] = item
        for port, follow in enumerate(link.follow):
            if port < link.functions:
                self._line(depth, f"{'elif' if port else 'if'} f{link.member}_{port}({item}):", link.member)
            else:
                self._line(depth, "else:")
            self._write(follow, item, depth + 1)

    def _line(self, depth: int, text: str, member: int | None = None) -> None:
        self._lines.append("    " * depth + text)
        if member is not None:
            self._members[len(self._lines)] = member


def _links(follow: Link | int) -> Iterator[Link]:
    if isinstance(follow, Link):
        yield follow
        for further in follow.follow:
            yield from _links(further)


CHAINED_TURNS = 60
"""After this many turns of the chain the nodes take theirs one by one, to show which of them needs the time."""
QUICK_ITEM, QUICK_TURN = 1e-6, 1e-4
"""Seconds for an item, or for a turn with few items. Chaining does not pay for nodes that take longer."""
_MOST = 32
"""Limits for the nodes of a chain and the predicates of a node: each may be a level of indentation in the loop."""
_SURPRISE = 4
"""If a turn takes this many times as long as expected, the work has changed."""
_TO_BE_IDLE = 64
"""A member that got none of so many items is on a rare branch, and does not keep the others from being chained."""
_UNBOUND = object()


class _Core(Turns, Protocol):
    """What a chain needs of the core."""

    runners: list[NodeRunner]
    current: NodeRunner | None
    restarting: int
    withheld: int


class _Edge(NamedTuple):
    """An edge within a chain."""

    sender: NodeRunner
    port: str
    channel: Channel
    receiver: NodeRunner
    exit: int | None
    """The only exit that items can take after this edge; None if the chain keeps all items or has several exits there.
    """


class Chain:
    """Nodes in a row or a tree. Each edge within it is the only input of its receiver."""

    def __init__(self, core: _Core, head: NodeRunner) -> None:
        self._core, self._head = core, head
        self.members: list[NodeRunner] = []
        """The first node comes first."""
        self._functions: list[Callable[[Any], Any]] = []
        self._configured: Config | object | None = _UNBOUND
        self._link_all(set())
        self.bits = sum(state.bit for state in self.members)
        self.running: Program | None = None
        """The loop of the turn that is under way."""
        self.unshared = 0.0
        """Seconds of earlier turns that are not divided among the nodes yet: less than one `TURN_SECONDS`."""
        self._left = 0
        """How many turns the chain may take before its nodes take theirs one by one again."""
        self._before: list[tuple[float, int, int]] | None = None
        """By member, before the turns that they take one by one: seconds, items, errors."""
        self._shares = [1.0, *(0.0 for _ in self.members[1:])]
        """By member: its share of the time, when the nodes last took turns one by one."""
        self._unproven = set(range(len(self.members)))
        """Members that were not seen to be quick. One that gets few items may have had none in the last turns."""
        self._pace = 0.0
        """Seconds for an item of the first node, in all nodes together."""

    def take(self, channel: Channel, limit: int) -> int:
        """Process the batch at the head of `channel`, at most `limit` items of it. Return how many items were taken.

        Return 0 if the nodes have to take their turns one by one.
        """
        core = self._core
        if core.observers or self.bits & (core.restarting | core.withheld):
            return 0
        if self._left <= 0 and not self._found_quick():
            return 0
        for state in self._others:
            if state.activity is not IDLE or state.discard:
                return 0
        for out in self._ways_out:
            free = out.capacity - out.queued
            if free <= 0:
                return 0
            if free < limit:
                limit = free
        self._left -= 1
        batch: Batch = channel.queue[0]  # type: ignore[assignment]  # the head's turn has looked
        n = len(batch.items)
        if n > limit:
            batch, n = batch.split(limit)[0], limit
        if self._configured is not self._head.config:
            self._bind()
        timed = self._decides and batch.times is not None
        self.running = program = self._programs.get(timed) or self._compiled(timed)
        outs: list[list[Any]] = [[] for _ in self._exits]
        out_times: list[list[float]] = [[] for _ in self._exits] if timed else []
        rest = iter(batch.items)
        try:
            program.run(rest, *self._functions, *outs, *((batch.times, *out_times) if timed else ()))
        except BaseException as error:
            self.running, self._left = None, 0
            failed = program.failed(error)
            if failed is None or isinstance(error, KeyboardInterrupt):
                self._count(channel, n, ())
                self._head.taken = n
                core.current = self.members[failed[0] if failed else 0]
                raise
            done = n - length_hint(rest) - 1
            times = None if batch.times is None else batch.times[: done + 1]  # taking a part shrinks the batch
            self._pass(channel, done, outs, out_times, times)
            self._refuse(channel, *failed, None if times is None else times[done])
            return done + 1
        self._pass(channel, n, outs, out_times, batch.times)
        return n

    def ran(self, taken: int, seconds: float) -> None:
        """Account for a turn that took `taken` items."""
        self.running = None
        if self.unshared + seconds < TURN_SECONDS:
            self.unshared += seconds
        else:
            self.share_out(taken, seconds)

    def share_out(self, taken: int, seconds: float) -> None:
        """Divide the time of the last turn, and what was not divided before, by the shares of the nodes."""
        whole, self.unshared = self.unshared + seconds, 0.0
        for state, share in zip(self.members, self._shares, strict=True):
            state.run_seconds += share * whole
        if seconds > _SURPRISE * self._pace * taken + TURN_SECONDS:
            self._left, self._unproven = 0, set(range(len(self.members)))

    def at_work(self) -> NodeRunner:
        """Return the node whose function is being called, to report what blocks the event loop. From any thread."""
        program = self.running
        if program is None:
            return self._head
        for top in sys._current_frames().values():
            frame: FrameType | None = top
            while frame is not None:
                if frame.f_code is program.run.__code__:
                    return self.members[program.member(frame.f_lineno) or 0]
                frame = frame.f_back
        return self._head

    # --- Accounting for a turn ---

    def _bind(self) -> None:
        """Take all functions with the present configuration. Idle nodes have met the same barriers as the first one."""
        self._functions, self._configured = [f for node in self._nodes for f in node.functions], self._head.config

    def _count(self, channel: Channel, n: int, edges: Sequence[_Edge], outs: Sequence[Sized] | None = None) -> None:
        """`n` items have come, and passed `edges`; where those lead to one exit, only as many as came out there."""
        if n:
            channel.take(n)
            self._head.items_in[channel.port] += n
        if self._core.runners[channel.sender].activity is BLOCKED:
            self._core.changed |= channel.sender_bit
        for sender, port, inner, receiver, leaves_by in edges:
            passed = n if leaves_by is None or outs is None else len(outs[leaves_by])
            sender.items_out[port] += passed
            inner.sent += passed
            inner.received += passed
            receiver.items_in[inner.port] += passed

    def _pass(
        self, channel: Channel, n: int, outs: list[list[Any]], out_times: list[list[float]], times: list[float] | None
    ) -> None:
        """Count `n` items at every node that they passed, and send the results."""
        self._count(channel, n, self._edges, outs)
        for number, (state, port) in enumerate(self._exits):
            if not self._decides:  # every item has left by the only exit
                state.send(port, outs[number], times if times is None or len(times) == n else times[:n])
            else:
                state.send(port, outs[number], out_times[number] if out_times else None)

    def _refuse(self, channel: Channel, member: int, item: Any, error: BaseException, time: float | None) -> None:
        """Count an item that came as far as `member`, whose function raised an error, and reject it."""
        self._count(channel, 1, self._paths[member])
        self._core.current = state = self.members[member]
        state.taken = 1
        state.reject(item, error, time)
        state.taken = 0

    def _found_quick(self) -> bool:
        """Return whether the turns that the nodes took one by one were quick enough to take the next ones together."""
        if self.unshared:
            self.share_out(0, 0.0)
        before = self._before
        self._before = now = [(state.run_seconds, sum(state.items_in.values()), state.errors) for state in self.members]
        if before is None:
            return False
        seconds = [this[0] - then[0] for then, this in zip(before, now, strict=True)]
        items = [this[1] - then[1] for then, this in zip(before, now, strict=True)]
        if any(this[2] != then[2] for then, this in zip(before, now, strict=True)):
            return False
        for member, (spent, n) in enumerate(zip(seconds, items, strict=True)):
            if spent > max(QUICK_TURN, n * QUICK_ITEM):
                self._unproven.add(member)
            elif n:
                self._unproven.discard(member)
        idle = {member for member in self._unproven if not items[member] and items[0] >= _TO_BE_IDLE}
        if not items[0] or self._unproven - idle:
            return False
        if (without := {self.members[member] for member in idle}) != self._without:
            self._link_all(without)
        whole = sum(seconds)
        self._shares = [part / whole for part in seconds] if whole else self._shares
        self._pace = whole / items[0]
        self._before, self._left = None, CHAINED_TURNS
        return True

    # --- Finding chains ---

    def _link_all(self, without: set[NodeRunner]) -> None:
        """Lay out the loop. The members `without` take their own turns, because nobody knows how slow they are."""
        self._without = without
        self._nodes: list[Map[Any, Any] | Filter[Any] | Route[Any]] = []
        self._exits: list[tuple[NodeRunner, str]] = []
        self._edges: list[_Edge] = []
        self._paths: dict[int, tuple[_Edge, ...]] = {}
        """By member: the edges on the way to it."""
        self._first = self._link(self._head, (), decided=False)
        self._others = [edge.receiver for edge in self._edges]
        inner = [edge.channel for edge in self._edges]
        self._ways_out = [c for state in (self._head, *self._others) for c in state.out_channels if c not in inner]
        self._decides = any(not isinstance(node, Map) for node in self._nodes)
        self._programs: dict[bool, Program] = {}
        self._configured = _UNBOUND

    def _link(self, state: NodeRunner, path: tuple[_Edge, ...], *, decided: bool) -> Link:
        if state not in self.members:
            self.members.append(state)
        member, node = self.members.index(state), state.node
        assert isinstance(node, Map | Filter | Route)  # noqa: S101 - or it would not be a member
        self._nodes.append(node)
        self._paths[member] = path
        decides = not isinstance(node, Map)
        ports = [port for port in node.outputs if port != "error"]
        follow = [self._follow(state, port, path, decided=decided or decides) for port in ports]
        return Link(member, len(node.functions), follow, decides)

    def _follow(self, state: NodeRunner, port: str, path: tuple[_Edge, ...], *, decided: bool) -> Link | int:
        channels = state.outs[port]
        receiver = self._core.runners[channels[0].receiver] if len(channels) == 1 else None
        fits = receiver in self.members or len(self.members) < _MOST
        if receiver is None or not fits or receiver in self._without or not _may_follow(receiver, decided=decided):
            self._exits.append((state, port))
            return len(self._exits) - 1
        edge = _Edge(state, port, channels[0], receiver, len(self._exits) if decided else None)
        self._edges.append(edge)
        return self._link(receiver, (*path, edge), decided=decided)

    def _compiled(self, timed: bool) -> Program:
        program = self._programs[timed] = Program(self._first, len(self._exits), timed=timed)
        return program


def chains(core: _Core) -> Iterator[Chain]:
    """Return the chains of a graph. No node is in two of them."""
    taken = 0
    for state in core.runners:  # downstream first
        if not state.bit & taken and _may_follow(state, decided=False):
            chain = Chain(core, state)
            if len(chain.members) > 1:
                taken |= chain.bits
                yield chain


def _may_follow(state: NodeRunner, *, decided: bool) -> bool:
    """Return whether a node can be in a chain.

    Behind a node that decides only a Map can follow. Otherwise it would not be known how many items the next node had.
    """
    node = state.node
    kinds = (Map,) if decided else (Map, Filter, Route)
    if type(state) is not NodeRunner or type(node) not in kinds or len(state.ins) != 1:
        return False
    if isinstance(state.ins[0], ColumnsChannel) or node._call_timeout is not None:
        return False
    return not isinstance(node, Route) or len(node.functions) <= _MOST


__all__ = ["Chain", "Link", "Program", "chains"]
