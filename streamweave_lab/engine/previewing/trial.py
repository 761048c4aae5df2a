"""Run the two versions of a preview side by side, on copies of their nodes, in virtual time and in a thread.

A source is replaced by a *feed* that sends the items of the tape, and gives them their event times anew. A sink is
replaced by a stand-in, so it is never opened. So is a node before which the preview stops, and each node behind that.

Both versions get the same items before either gets more. So if time runs short, they can end at the same item.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from math import inf
from typing import Any, cast

from streamweave_lab.engine.core.interfaces import Fact, NodeSnapshot, RunFailed, Turns
from streamweave_lab.engine.core.opening import open_nodes
from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.core.watchers.state_size import state_bytes_of
from streamweave_lab.engine.event_loop import LoopScheduler
from streamweave_lab.engine.previewing import copying
from streamweave_lab.engine.previewing.change import Convert, GraphVersion
from streamweave_lab.engine.previewing.copying import Event, copy_of_items
from streamweave_lab.engine.previewing.differences import digest_of
from streamweave_lab.engine.questions.port_listeners import PortListener, attach_listeners
from streamweave_lab.engine.resuming.trials.shadow import sink_stand_in
from streamweave_lab.engine.starting.calling_thread import running_loop_set_aside
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.engine.tracing.copies import is_sink, replay_for
from streamweave_lab.errors import ConfigError, StateError, user_failure
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.code.definitions import fingerprint_of_function
from streamweave_lab.graph.copying.first_values import throwaway_copy
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.on_columns import as_rows
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.helpers.showing import byte_size
from streamweave_lab.operators.contents.memory import memory_of
from streamweave_lab.operators.deep_copies.copies import OverBudgetError
from streamweave_lab.state.committing import Committing

_BATCH_ITEMS = 256
_QUICK_SECONDS = 0.05
"""While both versions need less for their items, they get twice as many the next time."""
_MEASURE_SECONDS = 0.25


def stops_of(graph: Graph, *, calls: bool) -> dict[str, str]:
    """Return by name the nodes that must not run, each with the first such node on the way to it, or itself."""
    stops: dict[str, str] = {}
    for node in graph:
        is_outside = isinstance(node, Committing) or (node.awaits and not calls)
        if earlier := [each.name for each in nodes_before(graph, node.name) if each.name in stops]:
            stops[node.name] = earlier[0]
        elif is_outside and not is_sink(node) and not isinstance(node, Source):
            stops[node.name] = node.name
    return stops


class _FeedRunner(SourceRunner):
    """Sends what it is given. It is idle or silent only where the tape says so."""

    def has_input(self) -> bool:
        return False

    def _watch_for_idleness(self) -> None:
        pass

    def _check_idleness(self) -> None:
        pass

    def _watch_for_silence(self) -> None:
        pass

    def _seek_after_restart(self, kept: NodeSnapshot | None) -> None:
        pass

    def play(self, event: Event, conversions: Mapping[str, Convert], *, has_same_times: bool) -> None:
        """Do what the run's source has done. Its event times are of no use if this version reads other ones."""
        match event.kind:
            case "items":
                self.watermarker.time_cap = event.time if has_same_times else inf
                self.deliver([_converted(item, conversions) for item in copy_of_items(event.items)])
            case "refused":
                for failure in copy_of_items(event.items):
                    self.reject(failure.item, failure.error, failure.time)
            case "time" if has_same_times and event.time > self.watermarker.newest:
                self._promise(event.time)
            case "idle":
                self.idle = True
                self._mark_all(Watermark(None))
            case "awake":
                self._be_waited_for()
            case "end":
                self.inject(self.core.end_of_input())


def _converted(item: Any, conversions: Mapping[str, Convert]) -> Any:
    for column, convert in conversions.items():
        if isinstance(item, dict) and isinstance(text := item.get(column), str):
            item[column] = convert(text)
    return item


class _TrialCore(Core):
    measures = False

    def _create_runner(self, index: int, node: Node) -> Any:
        if isinstance(node, Source):
            return _FeedRunner(cast("Turns", self), index, node)
        return super()._create_runner(index, node)


class _Clock(VirtualClock):
    """Shows the run's time of day, on which saved deadlines depend."""

    def __init__(self, began_at: float) -> None:
        super().__init__()
        self._began_at = began_at

    def wall(self) -> float:
        return self._began_at + self.now()


class _SummedPort(PortListener):
    """Sums up what leaves by a port, and keeps a copy for each sink that gets it."""

    def __init__(self, side: TrialSide, port: str, sinks: list[str]) -> None:
        self._side, self._port, self._sinks = side, port, sinks

    def put(self, batch: Batch) -> None:
        rows = as_rows(batch)
        self._side.digests[self._port] += digest_of(rows.items, rows.times)
        if self._sinks:
            self._side.keep(self._sinks, rows.items)


class TrialSide:
    """One version at work, and what it has sent so far. Make it on the run's loop, and use it in the trial's thread."""

    core: Core

    def __init__(self, version: GraphVersion, stops: Mapping[str, str], read_by: Core) -> None:
        self.graph, self._config, self.stops = version.graph, version.config, stops
        self._conversions = version.conversions
        self.rows: dict[str, list[Any]] = {
            node.name: [] for node in self.graph if node.inputs and (is_sink(node) or stops.get(node.name) == node.name)
        }
        """By sink, and by node before which the preview stops."""
        self._nodes = [self._copy_of(node) for node in self.graph]
        sources = (node for node in self.graph if isinstance(node, Source))
        self._has_same_times = {each.name: _time_of(each) == _time_of(read_by.graph[each.name]) for each in sources}
        for node in self._nodes:  # the rules of an Expect ask a source how its file spells numbers and dates
            if node.name in self._has_same_times:
                vars(node)["_stands_for"] = read_by.by_name[node.name].node
        self.digests: defaultdict[str, int] = defaultdict(int)
        """By connected output port: the sum of the digests of its items."""
        self.runners: dict[str, NodeRunner] = {}
        """Empty until it is opened."""
        self.failure: RunFailed | None = None
        self.limit = ""
        """The limit in memory that has stopped it."""
        self._bytes = 0
        self._measure_at = SYSTEM_CLOCK.now() + _MEASURE_SECONDS

    def _copy_of(self, node: Node) -> Node:
        if isinstance(node, Source):
            return replay_for(node, ())
        return sink_stand_in(node) if node.name in self.rows or node.name in self.stops else throwaway_copy(node)

    def silent_inputs(self, sink: str) -> set[str]:
        """Return the ports that lead to a sink, but send nothing because the preview stops before their nodes."""
        ports = (edge.source for edge in self.graph.edges if edge.target.node.name == sink)
        return {repr(port) for port in ports if port.node.name in self.stops}

    def open(self, host: LoopScheduler, snapshots: Mapping[str, NodeSnapshot], home: asyncio.AbstractEventLoop) -> None:
        """Open and restore the nodes. `home` is the run's loop. Raises: StateError, ConfigError."""
        self.core = core = _TrialCore(self.graph, self._nodes, host.clock, host, _BATCH_ITEMS, self._config)
        self.runners = core.by_name
        core.after_turn = self._measure
        ports: dict[str, tuple[Any, list[str]]] = {}
        for edge in self.graph.edges:
            _, sinks = ports.setdefault(repr(edge.source), (edge.source, []))
            sinks += [name] if (name := edge.target.node.name) in self.rows else []
        attach_listeners(core, [(out, _SummedPort(self, name, sinks)) for name, (out, sinks) in ports.items()])
        for runner in core.runners:
            if runner.node.awaits:
                _await_at(home, runner)
        left_out = {*self.rows, *self.stops, *self._has_same_times}
        kept = {name: copying.place_in(each) if name in left_out else each for name, each in snapshots.items()}
        host.add(self)
        try:
            open_nodes(core, self._config, kept)
            core.open_sources()
        except (StateError, ConfigError):
            raise
        except user_failure() as error:
            core.fail(core.opening or "?", error)
        self.act(core.take_facts())

    def act(self, facts: Sequence[Fact]) -> None:
        """Note a failure. The scheduler calls this."""
        self.failure = self.failure or next((fact for fact in facts if isinstance(fact, RunFailed)), None)

    def abandon(self) -> None:
        """Do nothing: the trial ends before its loop."""

    def play(self, event: Event) -> None:
        """Send an event of the tape, unless this version lacks its source or needs no more of it."""
        feed = self.core.by_name.get(event.source)
        if isinstance(feed, _FeedRunner) and not feed.finished and not self.core.halted:
            with self.core.between_turns():
                try:
                    feed.play(
                        event,
                        self._conversions.get(event.source, {}),
                        has_same_times=self._has_same_times[event.source],
                    )
                except NodeFailed as failed:
                    self.core.fail(event.source, failed.failure.error, failed.failure.item)

    def keep(self, sinks: list[str], items: list[Any]) -> None:
        """Keep rows for these sinks, as they are now."""
        try:
            copies = copy_of_items(items)
        except OverBudgetError:
            copies = items
        self._bytes += memory_of([copies])
        for name in sinks:
            self.rows[name] += copies

    def _measure(self) -> None:
        if self._bytes > copying.MOST_ITEM_BYTES:
            self.limit = f"its rows have reached the memory limit of {byte_size(copying.MOST_ITEM_BYTES)}"
        elif SYSTEM_CLOCK.now() > self._measure_at:
            if sum(map(state_bytes_of, self.core.runners)) > 2 * copying.MOST_STATE_BYTES:
                self.limit = f"its state has outgrown the memory limit of {byte_size(copying.MOST_STATE_BYTES)}"
            self._measure_at = SYSTEM_CLOCK.now() + _MEASURE_SECONDS
        if self.limit:
            self.core.halt()

    @property
    def is_calling(self) -> bool:
        """Whether items wait for a node whose calls are under way."""
        awaiting = (each for each in self.core.runners if each.node.awaits and each.unfinished)
        return not self.core.halted and any(channel.queued for each in awaiting for channel in each.ins)

    @property
    def is_over(self) -> bool:
        """Whether it has ended, in whatever way."""
        return self.core.halted or all(runner.ended for runner in self.core.runners)


def _time_of(source: Any) -> object:
    """Return a value that is equal for two sources that read the same event times."""
    if source.time is None or isinstance(source.time, str):
        return source.time
    named = named_time_of(source.time)
    return fingerprint_of_function(source.time) if named is None else repr(named.expression)


def _await_at(home: asyncio.AbstractEventLoop, runner: Any) -> None:
    """Have a node's calls awaited on the run's loop, because the clients that they use belong to it."""

    async def at_home(call: Callable[..., Any], *arguments: Any) -> Any:
        async def calling() -> Any:
            return await call(*arguments)

        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(calling(), home))

    owner, name = (runner.caller, "attempt") if runner.facts.makes_calls else (runner.node, "work")
    vars(owner)[name] = partial(at_home, getattr(owner, name))


class PreviewTrial:
    """Gives both versions the tape. Until the real time `last_item_at` they get items; then their input ends."""

    def __init__(
        self, sides: tuple[TrialSide, TrialSide], tape: Sequence[Event], began_at: float, last_item_at: float
    ) -> None:
        self.sides = sides
        self._tape = tape
        self._clock = _Clock(began_at)
        self._last_item_at = last_item_at
        self._home = asyncio.get_running_loop()
        self._size = 1
        self.items = 0
        """How many items both have got."""
        self.is_short_of_time = False
        self.is_called_off = False
        """Any thread may set this, to have `run` return soon."""

    def run(self, states: Sequence[Mapping[str, NodeSnapshot]]) -> None:
        """Run both versions to their end, from these snapshots. This blocks. Raises: StateError, ConfigError."""
        with running_loop_set_aside():  # a browser has no threads
            loop = VirtualLoop(self._clock)
            loop.serves_program = True
            try:
                loop.run_until_complete(self._run(LoopScheduler(loop, self._clock), states))
            finally:
                loop.close()

    async def _run(self, host: LoopScheduler, states: Sequence[Mapping[str, NodeSnapshot]]) -> None:
        try:
            for side, snapshots in zip(self.sides, states, strict=True):
                side.open(host, snapshots, self._home)
            await self._play()
            if not any(side.limit for side in self.sides):
                await self._finish()
        finally:
            for core in host.runs:
                core.halt()  # closes the nodes
                await core.clean_ups.over()

    async def _play(self) -> None:
        for event in self._pieces():
            await asyncio.sleep(event.at - self._clock.now())
            began = SYSTEM_CLOCK.now()
            if self.is_called_off or any(side.limit for side in self.sides):
                return
            if self.items and began > self._last_item_at:
                self.is_short_of_time = True
                return
            for side in self.sides:
                side.play(event)
            self.items += len(event.items)
            await self._until(lambda: not any(side.core.runnable for side in self.sides), 0.0)
            await self._until(lambda: not any(side.is_calling for side in self.sides), 0.002)
            if len(event.items) == self._size and SYSTEM_CLOCK.now() - began < _QUICK_SECONDS:
                self._size = min(2 * self._size, _BATCH_ITEMS)

    def _pieces(self) -> Iterator[Event]:
        for event in self._tape:
            done = 0
            while done < max(1, len(event.items)):
                piece = event.items[done : done + self._size]
                done += max(1, len(piece))
                yield event._replace(items=piece)

    async def _finish(self) -> None:
        """End the input as a drain does, so that open windows close."""
        for side in self.sides:
            if not side.core.halted:
                side.core.end_sources()
        seconds = 0.001
        while not self.is_called_off and not all(side.is_over for side in self.sides):
            await asyncio.sleep(seconds)
            is_waiting_for_calls = any(each.unfinished for side in self.sides for each in side.core.runners)
            seconds = 0.002 if is_waiting_for_calls else min(2 * seconds, 3600.0)

    async def _until(self, is_done: Callable[[], bool], seconds: float) -> None:
        while not is_done() and not self.is_called_off:  # noqa: ASYNC110 - nothing signals it, and the time is virtual
            await asyncio.sleep(seconds)
