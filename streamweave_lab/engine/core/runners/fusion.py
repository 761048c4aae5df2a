"""Fuse quick Maps, Filters and Routes in a row into one compiled loop, which saves a batch and a turn for each node.

The fused nodes are the members of a `Chain`. In the turn of the first member, the head, the loop takes each item
through all members. Items leave by the exits: the ports whose receivers are not members. Counters, failures and
watermarks come out as if each member had taken its own turn.

The members do take their own turns whenever someone could notice a difference: while the run is profiled, an inner
edge has a listener or is not empty, a member waits for a restart, or an exit has no room. They also do so now and then
to be timed, because only quick nodes are fused, and the loop's time is divided among them by these measurements.

A *turn* is one short call in which the core, the run's scheduler, lets a node work. A `NodeRunner` holds a node's
counters and channels (the queues of its edges). Sets of nodes are bit masks, with one `runner.bit` for each node.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence, Sized
from math import inf
from operator import length_hint
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.batch_size import TURN_SECONDS
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.columns.plan import ColumnsChannel
from streamweave_lab.engine.core.failures.first_items import FIRST_ITEMS
from streamweave_lab.engine.core.fused_loop import ChainLink, CompiledLoop
from streamweave_lab.engine.core.interfaces import BLOCKED, IDLE
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.thread_stacks import stacks_of_threads
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import has_own_code
from streamweave_lab.graph.items.stopping import Stopper, each_item
from streamweave_lab.operators.map import Filter, Map
from streamweave_lab.operators.route import Route

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core


CHAINED_TURNS = 60
"""After this many turns of the chain the nodes take theirs one by one, to show which of them needs the time."""
QUICK_ITEM = 1e-6
QUICK_TURN = 1e-4
"""Seconds for an item, or for a turn with few items. Fusing does not pay for nodes that take longer."""
_MOST_MEMBERS = 32
"""The most nodes of a chain, and the most predicates of a Route: each may be a level of indentation in the loop."""
_OUTLIER_FACTOR = 4
"""If a turn takes this many times as long as expected, the work has changed."""
_RARE_BRANCH_ITEMS = 64
"""A member that got none of so many items is on a rare branch, and does not keep the others from being chained."""
_FEW_ITEMS = 0.1
"""If at most this share of the items passes a listener, the members before it stay fused."""
_SECONDS_BETWEEN_TIMINGS = 0.05
"""The calls of fused nodes are counted only so often, because that costs as much as a turn of each."""
_SLOW_CALL = 0.004
_SECONDS_APART = 60.0
"""After a turn in which each item took `_SLOW_CALL`, small batches are not fused for so long, to show who was slow."""
_UNBOUND = object()
"""Stands for a configuration while the functions have not been fetched."""


class _ChainEdge(NamedTuple):
    """An edge within a chain."""

    sender: NodeRunner
    port: str
    channel: Channel
    receiver: NodeRunner
    exit: int | None
    """The only exit that items can take after this edge; None if all items of the chain pass the edge."""


class _MemberTotals(NamedTuple):
    """The counters of a member at one moment."""

    seconds: float
    items: int
    errors: int


class Chain:
    """Nodes in a row or a tree. Each edge within it is the only input of its receiver."""

    def __init__(self, core: Core, head: NodeRunner) -> None:
        self._core = core
        self._head = head
        self.members: list[NodeRunner] = []
        """The head comes first."""
        self._functions: list[Callable[[Any], Any]] = []
        self._configured: Config | object | None = _UNBOUND
        """The configuration for which `_functions` were fetched."""
        self._link_all(set())
        self.bits = sum(runner.bit for runner in self.members)
        self.running: CompiledLoop | None = None
        """The loop of the turn that is under way."""
        self.unshared = 0.0
        """Seconds of earlier turns that are not divided among the nodes yet: less than one `TURN_SECONDS`."""
        self._fused_turns_left = 0
        """How many turns the chain may take before its nodes take theirs one by one again."""
        self._before: list[_MemberTotals] | None = None
        """By member: its counters before the turns that it takes alone."""
        self._shares = [1.0, *(0.0 for _ in self.members[1:])]
        """By member: its share of the time, when the nodes last took turns one by one."""
        self._unproven = set(range(len(self.members)))
        """Members that were not seen to be quick. One that gets few items may have had none in the last turns."""
        self._seconds_per_item = 0.0
        """Seconds for an item of the first node, in all nodes together."""
        self._untimed_seconds = 0.0
        self._untimed_turns = self._untimed_items = 0
        """The fused turns, and their items, that the members' histograms lack."""
        self._timing_due = self._apart_until = -inf

    def take(self, channel: Channel, limit: int) -> int:
        """Process the batch at the head of `channel`, at most `limit` items of it. Return how many items were taken.

        Return 0 if the nodes have to take their turns one by one.
        """
        core = self._core
        # `observers` counts the profiles, injected faults and breakpoints.
        if core.observers or self.bits & (core.restarting | core.withheld):
            return 0
        if core.listeners and any(len(edge.sender.outs[edge.port]) > 1 for edge in self._edges):
            self._fused_turns_left = 0
        if self._fused_turns_left <= 0 and not self._found_quick():
            return 0
        for runner in self._others:
            if runner.activity is not IDLE or runner.discard:  # it has input of its own, or was stopped
                return 0
        for out in self._exit_channels:
            free = out.capacity - out.queued
            if free <= 0:
                return 0
            if free < limit:
                limit = free
        self._fused_turns_left -= 1
        batch: Batch = channel.queue[0]  # type: ignore[assignment]  # the caller has checked that it is a batch
        n = len(batch.items)
        if n > limit:
            batch, n = batch.split(limit)[0], limit
        if self._configured is not self._head.config:
            self._bind()
        # If every item takes the same way, the event times need not go through the loop.
        timed = self._decides and batch.times is not None
        self.running = program = self._programs.get(timed) or self._compiled(timed)
        outs: list[list[Any]] = [[] for _ in self._exits]
        out_times: list[list[float]] = [[] for _ in self._exits] if timed else []
        rest = iter(batch.items)
        try:
            if timed:
                program.run(rest, *self._functions, *outs, batch.times, *out_times)
            else:
                program.run(rest, *self._functions, *outs)
        except BaseException as error:
            self.running = None
            self._fused_turns_left = 0
            failed = program.failed(error)  # (member, item, error); None if no member's function has raised it
            if failed is None or (isinstance(error, KeyboardInterrupt) and error is not Stopper.interrupt):
                self._count(channel, n, ())
                self._head.taken = n  # the core counts these items as lost, and blames `current`
                core.current = self.members[failed[0] if failed else 0]
                raise
            done = n - length_hint(rest) - 1  # the items before the one that failed
            times = None if batch.times is None else batch.times[: done + 1]  # taking a part shrinks the batch
            self._send_results(channel, done, outs, out_times, times)
            self._refuse(channel, *failed, None if times is None else times[done])
            return done + 1
        self._send_results(channel, n, outs, out_times, batch.times)
        return n

    def ran(self, taken: int, seconds: float, now: float) -> None:
        """Account for a turn that took `taken` items."""
        self.running = None
        self._untimed_seconds += seconds
        self._untimed_items += taken
        self._untimed_turns += 1
        if now >= self._timing_due or not self._fused_turns_left:
            self._time_members(now)
        if self.unshared + seconds < TURN_SECONDS:
            self.unshared += seconds
        else:
            self.share_out(taken, seconds)

    def settle(self, now: float) -> None:
        """Divide the remaining time among the members."""
        self.share_out(0, 0.0)
        if self._untimed_turns:
            self._time_members(now)

    def _time_members(self, now: float) -> None:
        """Count the calls of the last fused turns. No item has waited on an inner edge."""
        for runner, share in zip(self.members, self._shares, strict=True):
            channel = runner.ins[0]
            unseen = runner.done - channel.timed
            items = self._untimed_items if runner is self._head else unseen
            if items > 0:
                seconds = share * self._untimed_seconds
                runner.timing.waited(channel, unseen, 0.0, now)
                runner.timing.called(items, seconds, now)
                runner.timing.left(items, (), now - seconds / self._untimed_turns, now)
        self._untimed_seconds = 0.0
        self._untimed_turns = self._untimed_items = 0
        self._timing_due = now + _SECONDS_BETWEEN_TIMINGS

    def share_out(self, taken: int, seconds: float) -> None:
        """Divide the time of the last turn, and what was not divided before, by the shares of the nodes."""
        whole = self.unshared + seconds
        self.unshared = 0.0
        for runner, share in zip(self.members, self._shares, strict=True):
            runner.run_seconds += share * whole
        if seconds > _OUTLIER_FACTOR * self._seconds_per_item * taken + TURN_SECONDS:  # measure the members again
            self._fused_turns_left = 0
            self._unproven = set(range(len(self.members)))
            if seconds > _SLOW_CALL * taken:
                self._apart_until = self._core.turn_began + _SECONDS_APART

    def at_work(self) -> NodeRunner:
        """Return the node whose function is being called, to report what blocks the event loop. From any thread."""
        program = self.running
        if program is None:
            return self._head
        for stack in stacks_of_threads().values():
            for frame in stack:
                if frame.f_code is program.run.__code__:
                    return self.members[program.member(frame.f_lineno) or 0]
        return self._head

    # --- Accounting for a turn ---

    def _bind(self) -> None:
        """Fetch the members' functions for the present configuration. Idle members have the same one as the head."""
        self._functions = [f for node in self._nodes for f in node.functions]
        self._configured = self._head.config

    def _count(
        self, channel: Channel, n: int, edges: Sequence[_ChainEdge], outs: Sequence[Sized] | None = None
    ) -> None:
        """Take `n` items from `channel`, and count them on the inner `edges`.

        With `outs`, an edge that leads to a single exit counts only the items that came out there.
        """
        if n:
            self._head.take_from(channel, n)
        if self._core.runners[channel.sender].activity is BLOCKED:
            self._core.changed |= channel.sender_bit  # the sender may have room now, so the core must check it again
        for sender, port, inner, receiver, leaves_by in edges:
            passed = n if leaves_by is None or outs is None else len(outs[leaves_by])
            sender.items_out[port] += passed
            inner.sent += passed
            inner.received += passed
            receiver.items_in[inner.port] += passed

    def _send_results(
        self, channel: Channel, n: int, outs: list[list[Any]], out_times: list[list[float]], times: list[float] | None
    ) -> None:
        """Count `n` items at every node that they passed, and send the results."""
        self._count(channel, n, self._edges, outs)
        for number, (runner, port) in enumerate(self._exits):
            runner.read_at = self._head.read_at
            if not self._decides:  # every item has left by the only exit
                runner.send(port, outs[number], times if times is None or len(times) == n else times[:n])
            else:
                runner.send(port, outs[number], out_times[number] if out_times else None)

    def _refuse(self, channel: Channel, member: int, item: Any, error: BaseException, time: float | None) -> None:
        """Count an item that came as far as `member`, whose function raised an error, and reject it."""
        self._count(channel, 1, self._paths[member])
        self._core.current = runner = self.members[member]
        runner.read_at = self._head.read_at
        runner.taken = 1  # the item counts as lost if `reject` fails the run
        for each in each_item(runner.node, [item], [time]):
            runner.node.reject(each, error, time)
        runner.taken = 0

    def _is_recording(self) -> bool:
        """Return whether a member still copies its first items, which the loop cannot do."""
        is_early = sum(self._head.items_in.values()) < FIRST_ITEMS
        return is_early and any(runner.first_items and runner.first_items.records for runner in self.members)

    def _found_quick(self) -> bool:
        """Return whether the members were quick enough in their own last turns. If so, fuse them again."""
        if self._is_recording():
            return False
        if self.unshared:
            self.share_out(0, 0.0)
        before = self._before
        self._before = now = [
            _MemberTotals(runner.run_seconds, sum(runner.items_in.values()), runner.errors) for runner in self.members
        ]
        if before is None:  # the measurement begins now
            return False
        seconds = [this.seconds - then.seconds for then, this in zip(before, now, strict=True)]
        items = [this.items - then.items for then, this in zip(before, now, strict=True)]
        if any(this.errors != then.errors for then, this in zip(before, now, strict=True)):
            return False
        for member, (spent, n) in enumerate(zip(seconds, items, strict=True)):
            if spent > max(QUICK_TURN, n * QUICK_ITEM):
                self._unproven.add(member)
            elif n:
                self._unproven.discard(member)
        head_items = items[0]
        if head_items < _RARE_BRANCH_ITEMS and self._core.turn_began < self._apart_until:
            return False
        on_rare_branch = {member for member in self._unproven if not items[member] and head_items >= _RARE_BRANCH_ITEMS}
        overheard = self._behind_listeners()
        is_overheard_often = any(items[member] > _FEW_ITEMS * head_items for member in overheard)
        if not head_items or self._unproven - on_rare_branch or is_overheard_often:
            return False
        if (excluded := {self.members[member] for member in on_rare_branch | overheard}) != self._excluded:
            self._link_all(excluded)
        whole = sum(seconds)
        if whole:
            self._shares = [part / whole for part in seconds]
        self._seconds_per_item = whole / head_items
        self._before = None
        self._fused_turns_left = CHAINED_TURNS
        return True

    def _behind_listeners(self) -> set[int]:
        """Return the members whose input has a listener, such as a tap. Only a listener shares an inner edge's port."""
        if not self._core.listeners:
            return set()
        shared = [each[0] for runner in self.members for each in runner.outs.values() if len(each) > 1]
        return {member for member, runner in enumerate(self.members) if runner.ins[0] in shared}

    # --- Finding chains ---

    def _link_all(self, excluded: set[NodeRunner]) -> None:
        """Lay out the loop. The members in `excluded` take their own turns."""
        self._excluded = excluded
        self._nodes: list[Map[Any, Any] | Filter[Any] | Route[Any]] = []
        self._exits: list[tuple[NodeRunner, str]] = []
        self._edges: list[_ChainEdge] = []
        self._paths: dict[int, tuple[_ChainEdge, ...]] = {}
        """By member: the edges on the way to it."""
        self._first = self._link(self._head, (), decided=False)
        self._others = [edge.receiver for edge in self._edges]
        """The members in the loop, except the head."""
        inner = [edge.channel for edge in self._edges]
        self._exit_channels = [
            c for runner in (self._head, *self._others) for c in runner.out_channels if c not in inner
        ]
        """The channels that leave the chain."""
        self._decides = any(runner.facts.drops for runner in (self._head, *self._others))
        """Whether the loop has a Filter or a Route."""
        self._programs: dict[bool, CompiledLoop] = {}
        """The compiled loop with event times (True) and without."""
        self._configured = _UNBOUND

    def _link(self, runner: NodeRunner, path: tuple[_ChainEdge, ...], *, decided: bool) -> ChainLink:
        """Add a node and those after it. `path` leads to it, and has a Filter or Route if `decided`."""
        if runner not in self.members:
            self.members.append(runner)
        member, node = self.members.index(runner), cast(Any, runner.node)  # `_may_follow` has checked its class
        self._nodes.append(node)
        self._paths[member] = path
        decides = bool(runner.facts.drops)
        ports = [port for port in node.outputs if port != "error"]
        follow = [self._follow(runner, port, path, decided=decided or decides) for port in ports]
        return ChainLink(member, len(node.functions), follow, decides)

    def _follow(self, runner: NodeRunner, port: str, path: tuple[_ChainEdge, ...], *, decided: bool) -> ChainLink | int:
        """Return what comes after a port: the link of the next member, or the number of a new exit."""
        channels = runner.outs[port]
        receiver = self._core.runners[channels[0].receiver] if len(channels) == 1 else None
        fits = receiver in self.members or len(self.members) < _MOST_MEMBERS
        is_allowed = fits and receiver not in self._excluded
        if receiver is None or not is_allowed or not _may_follow(receiver, decided=decided):
            self._exits.append((runner, port))
            return len(self._exits) - 1
        # After a Filter or Route only Maps follow, so this edge leads to the next exit that will be added.
        edge = _ChainEdge(runner, port, channels[0], receiver, len(self._exits) if decided else None)
        self._edges.append(edge)
        return self._link(receiver, (*path, edge), decided=decided)

    def _compiled(self, timed: bool) -> CompiledLoop:
        program = self._programs[timed] = CompiledLoop(self._first, len(self._exits), timed=timed)
        return program


def chains(core: Core) -> Iterator[Chain]:
    """Return the chains of a graph. No node is in two of them."""
    chained = 0  # a bit for each node that is in a chain
    for runner in core.runners:  # from the sources downstream
        if not runner.bit & chained and _may_follow(runner, decided=False):
            chain = Chain(core, runner)
            if len(chain.members) > 1:
                chained |= chain.bits
                yield chain


def _may_follow(runner: NodeRunner, *, decided: bool) -> bool:
    """Return whether a node can be in a chain.

    After a Filter or Route (`decided`) only Maps can follow. Otherwise the lengths of the exits' lists would not show
    how many items each member had.
    """
    node = runner.node
    if type(runner) is not NodeRunner or not isinstance(node, Map | Filter | Route) or len(runner.ins) != 1:
        return False
    if has_own_code(node) or runner.facts.changes or (decided and runner.facts.drops):
        return False
    if runner.process != node.on_batch:  # something else must see each batch first
        return False
    # The loop can neither take arrays instead of items, nor limit the time of a call.
    if isinstance(runner.ins[0], ColumnsChannel) or node._call_timeout is not None:
        return False
    return len(node.functions) <= _MOST_MEMBERS
