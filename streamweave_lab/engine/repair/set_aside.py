"""The verb `set_aside`: end the calls of a node that hang, so that their items leave by its port `error`.

A call that is set aside ends as one that has timed out does, except that its items get no further attempt. The node's
`CallWatch` says which calls hang, and its runner knows how to end them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, ClassVar

from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.helpers.showing import duration, how_many

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.engine.local_run import LocalRun

_POLL_SECONDS = 0.01


@dataclass(frozen=True, repr=False)
class SetAside:
    """The report of `set_aside`. All counts are 0 if no call was hanging."""

    node: str
    items: int = 0
    """How many items leave by the port `error`. A call for a batch has several."""
    calls: int = 0
    """How many calls were ended."""
    threads: int = 0
    """How many of those calls go on in abandoned threads, and may still take effect."""
    is_paused: bool = False
    """Whether the run is paused, so that the items leave only when it resumes."""
    problem: str | None = None
    """Which shard could not be asked."""
    advice: str = ""
    """If there are calls, but none hangs yet: when one will, and what ends it sooner."""
    message: str = field(default="", compare=False)
    """All of this in words."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "message", "; ".join(filter(None, (*self._clauses(), self.problem))))

    def _clauses(self) -> Iterator[str]:
        if not self.calls:
            yield f"{self.node} has no call that hangs, so nothing was set aside"
            yield self.advice
            return
        leave = "leaves" if self.items == 1 else "leave"
        when = " when the run resumes" if self.is_paused else ""
        yield f"set aside {how_many(self.calls, 'hanging call')} of {self.node}"
        yield f"{how_many(self.items, 'item')} {leave} by {self.node}.error{when}"
        if self.threads:
            were = "was" if self.threads == 1 else "were"
            yield f"{how_many(self.threads, 'thread')} {were} abandoned, and may still take effect"

    @property
    def has_acted(self) -> bool:
        """Whether any call was ended."""
        return self.calls > 0

    def __repr__(self) -> str:
        return self.message

    def __add__(self, other: SetAside) -> SetAside:
        counts = self.items + other.items, self.calls + other.calls, self.threads + other.threads
        problem = self.problem or other.problem or None
        return SetAside(self.node, *counts, self.is_paused or other.is_paused, problem, self.advice or other.advice)


@dataclass(frozen=True)
class SetCallsAside:
    """The order to end the calls of a node that hang."""

    event: ClassVar[str] = "call.set_aside"
    timeout: ClassVar[float] = 0.0

    node: str

    async def carry_out(self, run: LocalRun) -> SetAside:
        """End the calls in this run or shard, and wait until they have given up their slots. Raises: ValueError."""
        runner = _runner_of(run.execution, self.node)
        watch = runner.calls
        calls = watch.hanging_calls()
        report = SetAside(
            self.node,
            items=sum(len(call.suspects()) for call in calls),
            calls=len(calls),
            threads=sum(runner.calls_in(call) == "threads" for call in calls),
            is_paused=run.core.paused,
            advice="" if calls else _advice(runner, run.core.clock.now()),
        )
        if calls:
            watch.set_aside(calls)
        while watch.is_setting_aside() and not run.core.halted:  # noqa: ASYNC110 - nothing signals it
            await asyncio.sleep(_POLL_SECONDS)
        return report

    def not_done(self, why: str, letters: int) -> SetAside:
        """Return the report of a shard that could not be asked."""
        return SetAside(self.node, problem=why)


def _advice(runner: AsyncRunner, now: float) -> str:
    """Return what the user can do about calls that do not hang yet; "" if there is none."""
    watch = runner.calls
    if (oldest := watch.oldest(now)) is None or watch.is_setting_aside():
        return ""
    if watch.timeout is None:
        then = f"counts as hanging after {duration(watch.patience(now))}; ask again then"
    else:
        then = f"times out after {duration(watch.timeout)}; wait for that"
    can_tune = "timeout" in runner.node._tunable_arguments()
    sooner = ", or tune a shorter timeout, which also applies to calls under way" if can_tune else ""
    return f"a call has run for {duration(oldest)}, and {then}{sooner}"


def _runner_of(run: Execution, node: str) -> AsyncRunner:
    """Return the runner of a node whose calls can be set aside, or refuse."""
    runner = run.core.by_name[node]
    if not isinstance(runner, AsyncRunner):
        raise ValueError(
            f"{node} makes no calls that can be set aside; name a node that awaits or has workers, such as a Call"
        )
    if not runner.outs.get("error"):
        how = f"connect {node}.error to a sink" if "error" in runner.outs else f"give {node} a port error, connect it"
        raise ValueError(
            f"the calls of {node} cannot be set aside, because no edge would take their items; {how}, and start the "
            f"run again"
        )
    return runner
