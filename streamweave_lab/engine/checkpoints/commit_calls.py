"""Call the store, and the nodes that act at commits, without blocking the event loop; wait while a server is away.

A `Committing` source or sink ties an outside system to the run's checkpoints. The checkpoint scheduler has it called
twice for each one: `make_durable` before the checkpoint is saved, and `committed` afterwards, when a sink may publish
its rows and a source may acknowledge its items. Each such node gets a `CommitLink`, by which it can ask for a
checkpoint.

All these calls, and those of the store, are made in threads. After an error that may pass, such as a locked or
unreachable database, a call is repeated with growing pauses. An `Outage` for each callee reports that the run waits.
In virtual time (as in `run_to_end`) the calls are made directly, or the clock would jump ahead of them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import suppress
from contextvars import Context, copy_context
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.engine.core.failures.contained_exits import is_loop_ending
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.errors import AwayError, StateError, user_failure
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.helpers.showing import show_text
from streamweave_lab.helpers.threads import in_thread, outcome_of
from streamweave_lab.state.committing import CommitLink, Committing, ShardedStart
from streamweave_lab.state.outages import (
    FIRST_ANSWER_PATIENCE,
    ON_ANSWER,
    SAY_AFTER,
    SILENT_SECONDS,
    Outage,
    may_pass,
    never_answered,
)
from streamweave_lab.status.condition import Condition, reason

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import NodeSnapshot
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.node import Node

T = TypeVar("T")

STORE = ""
"""Stands for the store where the name of a node is expected."""
_ROW_WAIT_SECONDS = 1.0
"""How long the rows of a sink wait before it asks for a checkpoint, unless checkpoints are expensive."""
_CHECKPOINT_SHARE = 0.1
"""The share of the time that checkpoints which are not urgent may take."""


class NodeError(Exception):
    """A call of a node, or of the STORE, has failed and will not be repeated."""

    def __init__(self, node: str, error: BaseException) -> None:
        self.node = node
        self.error = error


def needs_commits(node: Node, *, has_store: bool) -> bool:
    """Return whether a node cannot do its work without checkpoints."""
    return isinstance(node, Committing) and node._needs_commits(has_store=has_store)


class Commits:
    """The committing nodes of one run. `request_checkpoint` is called on the event loop when one of them asks."""

    def __init__(self, run: Execution, request_checkpoint: Callable[[], None], *, has_store: bool) -> None:
        self._run = run
        self._request_checkpoint = request_checkpoint
        self.is_virtual = isinstance(run.core.clock, VirtualClock)
        self.is_blocking = run.loop is None
        """Whether a call is repeated without a pause, because no event loop is there to sleep on."""
        self._is_shard = run.graph.cluster_run is not None
        """Whether the run is one of several copies of a graph on workers, which exchange items only at commits."""
        self.links: dict[str, CommitLink] = {}
        """By the name of each Committing node."""
        self._outages = {STORE: Outage("store", "the run", self.shown, partial(self._add_event, None))}
        """By node, and for the STORE: the failures of the calls that are made here."""
        self._read_outages: dict[str, Outage] = {}
        """By source: the failures of its own reads. A commit that succeeds does not mean that reading does."""
        self._commit_hooks: dict[str, Callable[[Any], None]] = {}
        """By node: the method to call with its state when a checkpoint is durable."""
        self._in_store_since = inf
        """Since when the store's call under way has shown no progress; inf if no call is under way."""
        for runner in run.core.runners:
            self._connect(runner, has_store=has_store)

    @property
    def are_needed(self) -> bool:
        """Whether the run cannot go on without checkpoints."""
        return self._is_shard or bool(self._commit_hooks)

    def waits(self) -> Iterator[Condition]:
        """Yield a reason for each database for which the run waits. From any thread."""
        for name, outage in (*self._outages.items(), *self._read_outages.items()):
            if why := outage.why:
                yield reason("outage", f"{outage.who} waits: {why}", node=name, code=outage.code)

    def in_store(self, call: Callable[..., T], *arguments: Any) -> T:
        """Call a method of the store in the present thread. Only time spent here counts as waiting for the store."""
        self._note_answer()
        token = ON_ANSWER.set(self._note_answer)  # the store calls this when it serves a thread ahead of ours
        try:
            return call(*arguments)
        finally:
            ON_ANSWER.reset(token)
            self._in_store_since = inf

    def _note_answer(self) -> None:
        self._in_store_since = SYSTEM_CLOCK.now()

    async def closed_within(self, seconds: float) -> None:
        """Wait until the threads of the sinks have closed their destinations, for at most `seconds`."""
        drivers = [runner.driver for runner in self._run.core.runners if isinstance(runner, DestinationRunner)]
        closing = [asyncio.wrap_future(driver.closing) for driver in drivers if driver and driver.closing]
        if closing:
            await asyncio.wait([asyncio.gather(*closing, return_exceptions=True)], timeout=seconds)

    def keep_journals(self, has_savepoints: Callable[[], bool]) -> None:
        """Have the sinks keep what they need to undo their rows, for as long as `has_savepoints()` is true."""
        for link in self.links.values():
            link.has_savepoints = has_savepoints

    def adapt_to_save_time(self, seconds: float) -> None:
        """Let the nodes ask for checkpoints less often if the last one took many `seconds` to save."""
        if self._is_shard:  # it commits at its own pace
            return
        for link in self.links.values():
            # After `longest_wait` seconds, a node asks for a checkpoint.
            link.longest_wait = max(_ROW_WAIT_SECONDS, seconds / _CHECKPOINT_SHARE)

    async def make_durable(self, snapshots: Mapping[str, NodeSnapshot]) -> None:
        """Call `make_durable` on the committing nodes. Raises: NodeError."""
        for name in self.links.keys() & snapshots.keys():
            await self.call(name, self._run.core.by_name[name].node.make_durable)

    async def committed(self, snapshots: Mapping[str, NodeSnapshot]) -> None:
        """Tell the nodes that the checkpoint with these snapshots is durable. Raises: NodeError."""
        for name, hook in self._commit_hooks.items():
            if name in snapshots:
                await self.call(name, partial(hook, snapshots[name].state))

    async def acknowledge(self, snapshots: Mapping[str, NodeSnapshot]) -> None:
        """As `committed`, but tell only the sources. Raises: NodeError."""
        await self.committed({name: each for name, each in snapshots.items() if each.position is not None})

    async def call(self, name: str, call: Callable[[], object], *, is_quick: bool = False) -> None:
        """Make a call of the node `name`, and repeat it during an outage. Raises: NodeError."""
        runner = self._run.core.by_name[name]
        node = runner.node
        is_temporary = node._may_pass if isinstance(node, Committing) else may_pass
        try:
            await self.insist(name, call, is_temporary, is_quick)
        except asyncio.CancelledError:
            raise
        except user_failure() as error:
            raise NodeError(name, error) from error
        if runner.finished and isinstance(runner, DestinationRunner) and runner.driver:  # it gets no further turn
            runner.driver.report_events(partial(self._add_event, name))

    async def insist(
        self, name: str, call: Callable[[], T], is_temporary: Callable[[BaseException], bool], is_quick: bool = False
    ) -> T:
        """Make a call of a node or of the STORE, and repeat it after each temporary error until the run ends.

        A call that `is_quick` never waits for anything, and so needs no thread.
        """
        run, outage = self._run, self._outages[name]
        while True:
            if is_quick or self.is_virtual:
                outcome = outcome_of(call)
            else:
                outcome = await self._in_thread(name, call)
            error = outcome.exception()
            if error is None:
                outage.passed(run.core.clock.now())  # ends the reported wait, if there was one
                return outcome.result()
            if run.lifecycle.over or not is_temporary(error) or self._gives_up_start(error, outage):
                outage.forget()
                raise error
            pause = outage.failed(error, run.core.clock.now(), is_virtual=self.is_virtual)
            if not self.is_blocking:
                await asyncio.sleep(pause)
            if run.lifecycle.over:
                raise error

    def _gives_up_start(self, error: BaseException, outage: Outage) -> bool:
        """Return whether a start should give up on a server that has never answered, whose address may be wrong."""
        if not never_answered(error) or self._run.core.sources_open:  # open sources mean that the start is over
            return False
        if self._is_shard and self._run.resume_from is not None:  # the shard has worked before, on another worker
            return False
        return self.is_virtual or outage.real_seconds >= FIRST_ANSWER_PATIENCE

    async def _in_thread(self, name: str, call: Callable[[], T]) -> Future[T]:
        """Make a call in a thread, and report it as a wait if it takes long. Return its result or error."""
        began = SYSTEM_CLOCK.now()
        answer = _begin_in_thread(name, call)
        callee = "its store" if name == STORE else "its destination"
        if name != STORE and not self._run.core.sources_open and not self._run.core.by_name[name].node.inputs:
            callee = "its input"
        usual_seconds = SAY_AFTER if name == STORE else SILENT_SECONDS
        while True:
            done, _ = await asyncio.wait([answer], timeout=SAY_AFTER / 4)  # often enough to report a wait in time
            if done:
                return answer.result()
            since = self._waiting_since(name, began)
            if SYSTEM_CLOCK.now() - since >= usual_seconds and not self._run.lifecycle.over:
                self._outages[name].silent(callee, usual_seconds, self._run.core.clock.now())

    def _waiting_since(self, name: str, began: float) -> float:
        """Return since when a call, which `began` then, has shown no progress."""
        if name == STORE:
            return self._in_store_since
        runner = self._run.core.by_name[name]
        return runner.driver.waiting_since(began) if isinstance(runner, DestinationRunner) and runner.driver else began

    def _connect(self, runner: NodeRunner, *, has_store: bool) -> None:
        """If a node acts at commits, give it its link, and note what to call after each commit."""
        node, name = runner.node, runner.node.name
        # On shards, any class may have `after_commit`, which takes the place of `committed`.
        hook = getattr(node, "after_commit", None) if self._is_shard else None
        is_asked = isinstance(node, Source) and node._looks_outside()  # a resume asks files for their items
        if hook is None and not (is_asked or isinstance(node, Committing)):
            return
        kind = "sink" if isinstance(node, Sink) else "source"
        new_outage = partial(Outage, kind, name, self.shown, partial(self._add_event, name))
        self._outages[name] = new_outage()
        if isinstance(node, Committing):
            if kind == "source":
                self._read_outages[name] = new_outage()
            link = CommitLink(
                ask=partial(self._call_on_loop, self._request_checkpoint),
                wake=partial(self._call_on_loop, partial(self._wake, runner.index)),
                outage=self._read_outages[name] if kind == "source" else self._outages[name],
                has_store=has_store,
                longest_wait=inf if self._is_shard else _ROW_WAIT_SECONDS,  # a shard commits at its own pace
                at_end=lambda call: self._run.on_end(call),  # a bound method would keep the run alive
                is_temporary=self._run.graph._has_temporary_store,
                start=ShardedStart(*start) if (start := self._run.graph._cluster_start) else None,
                loop_goes_on=lambda: asyncio._get_running_loop() is not None and not is_loop_ending(),
            )
            self.links[name] = node._link = link
            if hook is None and needs_commits(node, has_store=has_store):
                hook = node.committed
        if hook is not None:
            self._commit_hooks[name] = hook

    def _call_on_loop(self, call: Callable[[], None]) -> None:
        """Make a call on the event loop. From any thread."""
        with suppress(RuntimeError, ReferenceError):  # the loop is closed, or the run (a weak proxy) is gone
            if self._run.loop is None:
                call()
            elif not self._run.lifecycle.over:
                self._run.loop.call_soon_threadsafe(call, context=Context())

    def _wake(self, index: int) -> None:
        """Give the node with this index a turn soon, unless the run has failed or was stopped."""
        with suppress(ReferenceError):  # the run is gone
            if not self._run.core.halted:
                self._run.core.runners[index].wake_now()

    def shown(self, error: BaseException) -> str:
        """Return the text of an error for events and the status, without secrets or items that the graph hides."""
        may_show_items = self._run.graph.redact is show_item  # the default; a user's own `redact` hides data
        if isinstance(error, StateError | AwayError) and may_show_items:
            return self._run.secrets.hide(show_text(error))  # these are sentences, and need no class name
        return self._run.error_shown(error)

    def _add_event(self, node: str | None, event: str, message: str, level: str) -> None:
        self._run.events.add(event, message, level=level, node=node)


def _begin_in_thread(name: str, call: Callable[[], T]) -> asyncio.Future[Future[T]]:
    """Begin a call in a thread. At its exit, the program waits for a call of the store, but not for one of a node."""
    if name == STORE:  # the program must not end while a checkpoint is being written
        return asyncio.get_running_loop().run_in_executor(None, copy_context().run, partial(outcome_of, call))
    # But it must not wait for a node's server that does not answer, whose rows are safe in the checkpoint.
    return asyncio.wrap_future(in_thread(partial(outcome_of, call), f"commit of {name}"))
