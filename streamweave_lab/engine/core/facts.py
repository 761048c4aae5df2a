"""Collect what happens in the core of a run, for the code around it to act on.

The core only schedules nodes. So it does not log or end the run itself, but records facts: an event to
report, refused items, a failure. Its host, which owns the event loop, fetches them with `take_facts`. A *turn* is one
call of a node by the core. *Supervision* is the user's rule to restart a failing node, or to drop its item.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from streamweave_lab.engine.core.failures.error_kinds import ErrorKind
from streamweave_lab.engine.core.failures.failed_stacks import FailedFrames
from streamweave_lab.engine.core.failures.memory_reserve import release_reserve_if_full
from streamweave_lab.engine.core.interfaces import (
    NO_ITEM,
    Fact,
    Host,
    ItemsRefused,
    LoopClosing,
    Reported,
    RunFailed,
)
from streamweave_lab.graph.batch import Failure
from streamweave_lab.status.shards.refusals import EXAMPLES


class FactCollector:
    """The part of `Core` that collects facts, and halts the run when a node fails."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.facts: list[Fact] = []
        """What happened since `take_facts` was last called."""
        self._refused: dict[tuple[str, ErrorKind], ItemsRefused] = {}
        """Those of `facts` that count refused items, by node and kind of error."""
        self.failed_frames = FailedFrames()
        self.zone_warnings: set[str] = set()
        """The expressions that were reported for taking times for UTC."""
        self.halted = False
        """Whether the run has failed or was stopped, so that no node gets another turn."""
        self.is_memory_full = False
        """Whether the process could get no more memory when the run failed."""
        self.is_whole = True
        """False once a failure has left a node in the middle of its work, so that its state cannot be kept."""
        self.runnable = 0
        """The nodes that may take a turn, with one bit for each."""
        self._in_turn = False
        """Whether nodes are taking turns. The host fetches the facts afterwards, and need not be woken."""

    def take_facts(self) -> Sequence[Fact]:
        """Return the facts since the last call, and forget them."""
        if self._refused:
            self.failed_frames.free()
        facts = self.facts
        self.facts = []
        self._refused = {}
        return facts

    def report(
        self,
        event: str,
        message: str,
        *,
        level: str = "info",
        node: str | None = None,
        quotes: str | None = None,
        **details: Any,
    ) -> None:
        """Report an event for the log and the console. `quotes` is the part of the message that quotes an error."""
        self._add(Reported(event, message, level, node, quotes, details))

    def refused(self, failure: Failure[Any], kind: ErrorKind, *, dropped: bool = False) -> None:
        """Count an item that left by an error port, or that supervision has `dropped`.

        All items of one node and one kind of error become a single fact, with a few examples.
        """
        earlier = self._refused.get((failure.node, kind))
        if earlier is not None:
            earlier.count += 1
            if earlier.count <= EXAMPLES:
                earlier.following += (failure,)  # the examples after the first
        else:
            self._refused[failure.node, kind] = refused = ItemsRefused(failure, dropped, kind=kind)
            self._add(refused)

    def fail(
        self,
        node: str,
        error: BaseException,
        item: Any = NO_ITEM,
        why: str = "",
        *,
        interrupts: bool = False,
        is_whole: bool = False,
    ) -> None:
        """Stop giving turns, because a node failed.

        `why` says why supervision could not restart it. `interrupts` says that the error is Ctrl-C. With `is_whole`
        the node goes on to the end of its present call, so the host must not act before that.
        """
        self.is_memory_full |= release_reserve_if_full()
        self.is_whole &= is_whole
        if not self.halted:
            self.halted = True
            self.runnable = 0
            self._add(RunFailed(node, error, item, why, interrupts), at_once=not is_whole)

    def fail_cancelled(self, node: str, error: BaseException, *, loop_is_closing: bool) -> None:
        """Fail because a node's work was cancelled from outside, perhaps because the event loop is closing."""
        if not loop_is_closing:
            self.fail(node, error)
        elif not self.halted:
            self.halted = True
            self.runnable = 0
            self._add(LoopClosing(), at_once=True)

    def _add(self, fact: Fact, *, at_once: bool = False) -> None:
        """Add a fact. Outside a turn the host must be woken to fetch it."""
        self.facts.append(fact)
        if not self._in_turn:
            if at_once:
                self.host.run_now()
            else:
                self.host.wake()
