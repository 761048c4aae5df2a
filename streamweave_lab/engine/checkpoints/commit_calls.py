"""Call the nodes that act at commits, and wait for their databases and for the store without holding the event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import suppress
from contextvars import Context, copy_context
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.errors import AwayError, StateError, user_failure
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.graph.node import Sink
from streamweave_lab.showing import show_text
from streamweave_lab.state.committing import Committing, Link
from streamweave_lab.state.outages import (
    FIRST_ANSWER_PATIENCE,
    ON_ANSWER,
    SAY_AFTER,
    SILENT_SECONDS,
    Outage,
    may_pass,
    never_answered,
)
from streamweave_lab.threads import in_thread, outcome_of

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import NodeSnapshot
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.node import Node

T = TypeVar("T")

STORE = ""
"""Stands for the store where the name of a node is expected."""
_LONGEST_WAIT = 1.0
"""Seconds for which rows wait for a checkpoint, unless checkpoints are expensive."""
_CHECKPOINT_SHARE = 0.1
"""The share of the time that checkpoints which are not urgent may take."""


class NodeError(Exception):
    """A call of a node has failed for good."""

    def __init__(self, node: str, error: BaseException) -> None:
        self.node, self.error = node, error


def needs_commits(node: Node, *, has_store: bool) -> bool:
    """Return whether a node cannot do its work without checkpoints."""
    return isinstance(node, Committing) and node._needs_commits(has_store=has_store)


class Commits:
    """The committing nodes of one run. `ask` is called on the event loop when one of them wants a checkpoint."""

    def __init__(self, run: Execution, ask: Callable[[], None], *, has_store: bool) -> None:
        self._run, self._ask = run, ask
        self.is_virtual = isinstance(run.core.clock, VirtualClock)
        self.is_blocking = run.loop is None
        """Whether waiting must not suspend, because no event loop would go on. Time is virtual then."""
        self._is_shard = run.graph.cluster_run is not None
        self._links: dict[str, Link] = {}
        self._outages = {STORE: Outage("store", "the run", self.shown, partial(self._tell, None))}
        self._read_outages: dict[str, Outage] = {}
        """Of the sources. A commit that succeeds does not mean that reading does."""
        self._hooks: dict[str, Callable[[Any], None]] = {}
        self._in_store_since = inf
        for state in run.core.runners:
            self._connect(state, has_store=has_store)

    @property
    def are_needed(self) -> bool:
        """Whether the run cannot go on without checkpoints."""
        return self._is_shard or bool(self._hooks)

    def waits(self) -> Iterator[str]:
        """Yield a sentence for each database for which the run waits. From any thread."""
        for name, outage in (*self._outages.items(), *self._read_outages.items()):
            if why := outage.why:
                yield f"{name or 'the run'} waits: {why}"

    def in_store(self, call: Callable[..., T], *arguments: Any) -> T:
        """Make a call of the store, in a thread. Only this time counts as its silence."""
        self._note_answer()
        before = ON_ANSWER.set(self._note_answer)
        try:
            return call(*arguments)
        finally:
            ON_ANSWER.reset(before)
            self._in_store_since = inf

    def _note_answer(self) -> None:
        self._in_store_since = SYSTEM_CLOCK.now()

    async def closed_within(self, seconds: float) -> None:
        """Wait until the threads of the sinks have closed their destinations, for at most `seconds`."""
        drivers = [state.driver for state in self._run.core.runners if isinstance(state, DestinationRunner)]
        closing = [asyncio.wrap_future(each.closing) for each in drivers if each and each.closing]
        if closing:
            await asyncio.wait([asyncio.gather(*closing, return_exceptions=True)], timeout=seconds)

    def keep_journals(self, is_needed: Callable[[], bool]) -> None:
        """Tell the sinks how to find out whether a run may go back further than their journals usually reach."""
        for link in self._links.values():
            link.has_savepoints = is_needed

    def pace(self, seconds: float) -> None:
        """Note how long a checkpoint took to save."""
        for link in () if self._is_shard else self._links.values():
            link.longest_wait = max(_LONGEST_WAIT, seconds / _CHECKPOINT_SHARE)

    async def make_durable(self, snapshots: Mapping[str, NodeSnapshot]) -> None:
        """Call `make_durable` on the committing nodes. Raises: NodeError."""
        for name in self._links.keys() & snapshots.keys():
            await self.call(name, self._run.core.by_name[name].node.make_durable)

    async def committed(self, snapshots: Mapping[str, NodeSnapshot]) -> None:
        """Tell the nodes that the checkpoint with these snapshots is durable. Raises: NodeError."""
        for name, hook in self._hooks.items():
            if name in snapshots:
                await self.call(name, partial(hook, snapshots[name].state))

    async def call(self, node: str, call: Callable[[], object], *, is_quick: bool = False) -> None:
        """Make a call of a node until it succeeds. Raises: NodeError."""
        logic = self._run.core.by_name[node].node
        try:
            await self.insist(node, call, logic._may_pass if isinstance(logic, Committing) else may_pass, is_quick)
        except asyncio.CancelledError:
            raise
        except user_failure() as error:
            raise NodeError(node, error) from error

    async def insist(
        self, name: str, call: Callable[[], T], passes: Callable[[BaseException], bool], is_quick: bool = False
    ) -> T:
        """Make a call in a thread, and again after each error that `passes`, until the run ends."""
        run, outage = self._run, self._outages[name]
        while True:
            # In virtual time the call is made here, or time would run ahead.
            outcome = outcome_of(call) if is_quick or self.is_virtual else await self._in_thread(name, call)
            if (error := outcome.exception()) is None:
                outage.passed(run.core.clock.now())
                return outcome.result()
            if run.lifecycle.over or not passes(error) or self._may_be_wrong(error, outage):
                outage.forget()
                raise error
            pause = outage.failed(error, run.core.clock.now(), is_virtual=self.is_virtual)
            if not self.is_blocking:
                await asyncio.sleep(pause)
            if run.lifecycle.over:
                raise error

    def _may_be_wrong(self, error: BaseException, outage: Outage) -> bool:
        """Return whether a start should give up on a server that has never answered."""
        is_patient = not self.is_virtual and outage.real_seconds < FIRST_ANSWER_PATIENCE
        is_taken_over = self._is_shard and self._run.resume_from is not None
        return never_answered(error) and not (self._run.core.sources_open or is_patient or is_taken_over)

    async def _in_thread(self, name: str, call: Callable[[], T]) -> Future[T]:
        """Make a call in a thread, and report it if it takes long."""
        began, answer = SYSTEM_CLOCK.now(), _begun_in_thread(name, call)
        what, seconds = ("its store", SAY_AFTER) if name == STORE else ("its destination", SILENT_SECONDS)
        while not (await asyncio.wait([answer], timeout=SAY_AFTER / 4))[0]:
            since = self._in_store_since if name == STORE else began
            if SYSTEM_CLOCK.now() - since >= seconds and not self._run.lifecycle.over:
                self._outages[name].silent(what, seconds, self._run.core.clock.now())
        return answer.result()

    def _connect(self, state: NodeRunner, *, has_store: bool) -> None:
        node, name = state.node, state.node.name
        # Shards have always called `after_commit`, also on classes that are not Committing.
        hook = getattr(node, "after_commit", None) if self._is_shard else None
        if hook is None and not isinstance(node, Committing):
            return
        kind = "sink" if isinstance(node, Sink) else "source"
        self._outages[name] = outage = Outage(kind, name, self.shown, partial(self._tell, name))
        if isinstance(node, Committing):
            if kind == "source":
                self._read_outages[name] = outage = Outage(kind, name, self.shown, partial(self._tell, name))
            ask, wake = partial(self._soon, self._ask), partial(self._soon, partial(self._wake, state.index))
            wait = inf if self._is_shard else _LONGEST_WAIT  # a shard commits at its own pace
            self._links[name] = node._link = Link(ask, wake, outage, has_store, wait, self._at_end)
            node._link.is_temporary = self._run.graph._has_temporary_store
            hook = hook or (node.committed if needs_commits(node, has_store=has_store) else None)
        if hook is not None:
            self._hooks[name] = hook

    def is_linked(self, node: str) -> bool:
        """Return whether `make_durable` takes care of a node."""
        return node in self._links

    def _soon(self, call: Callable[[], None]) -> None:
        """Make a call on the event loop. From any thread."""
        with suppress(RuntimeError, ReferenceError):  # the run and its loop have ended
            if self._run.loop is None:
                call()
            elif not self._run.lifecycle.over:
                self._run.loop.call_soon_threadsafe(call, context=Context())

    def _at_end(self, call: Callable[[], object]) -> None:
        self._run.on_end(call)

    def _wake(self, index: int) -> None:
        with suppress(ReferenceError):
            if not self._run.core.halted:
                self._run.core.runners[index].wake_now()

    def shown(self, error: BaseException) -> str:
        """Return what may be seen of an error. Our own are sentences, and need no class name around them."""
        is_whole = isinstance(error, StateError | AwayError) and self._run.graph.redact is show_item
        return self._run.secrets.hide(show_text(error)) if is_whole else self._run.error_shown(error)

    def _tell(self, node: str | None, event: str, message: str, level: str) -> None:
        self._run.events.add(event, message, level=level, node=node)


def _begun_in_thread(name: str, call: Callable[[], T]) -> asyncio.Future[Future[T]]:
    if name == STORE:  # the program must not end while a checkpoint is being written
        return asyncio.get_running_loop().run_in_executor(None, copy_context().run, partial(outcome_of, call))
    # But it must not wait for a silent server, whose rows are safe in the checkpoint.
    return asyncio.wrap_future(in_thread(partial(outcome_of, call), f"commit of {name}"))
