"""The verb `set_aside`: end the calls of a node that hang, so that their items leave by its port `error`.

A call that is set aside ends as one that has timed out does, except that its items get no further attempt. The node's
`CallWatch` says which calls hang, and its runner knows how to end them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, replace

from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.execution import Execution
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.showing import how_many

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
    message: str = ""
    """What has happened, for people."""

    @classmethod
    def combined(cls, parts: Iterable[SetAside]) -> SetAside:
        """Add up the reports of the shards of one node. There must be at least one."""
        parts = list(parts)
        total = cls(
            parts[0].node,
            items=sum(each.items for each in parts),
            calls=sum(each.calls for each in parts),
            threads=sum(each.threads for each in parts),
            is_paused=any(each.is_paused for each in parts),
        )
        return _with_message(total)

    def __repr__(self) -> str:
        return self.message


async def set_aside(run: Execution, node: str) -> SetAside:
    """End the calls of `node` that hang. Their items leave by its port `error`, with a SetAsideError.

    Younger calls go on. A coroutine is cancelled, and has a second to clean up. A thread is abandoned, and a worker
    process is killed. This returns when the calls have given up their slots.

    Raises: ValueError if there is no such node, it makes no calls, or its port `error` has no edge. IllegalMoveError if
    the run has ended.
    """
    runner = _runner_of(run, node)
    watch = runner.calls
    calls = watch.hanging_calls()
    report = _with_message(
        SetAside(
            node,
            items=sum(len(call.suspects()) for call in calls),
            calls=len(calls),
            threads=sum(runner.calls_in(call) == "threads" for call in calls),
            is_paused=run.core.paused,
        )
    )
    if calls:
        run.events.add("call.set_aside", report.message, level="warning", node=node)
        watch.set_aside(calls)
    while watch.is_setting_aside() and not run.core.halted:  # noqa: ASYNC110 - nothing signals it
        await asyncio.sleep(_POLL_SECONDS)
    return report


def _runner_of(run: Execution, node: str) -> AsyncRunner:
    """Return the runner of a node whose calls can be set aside, or refuse."""
    if run.lifecycle.over:
        raise IllegalMoveError(run.graph.name, "set calls aside", run.lifecycle.state.value)
    try:
        outputs = run.graph[node].outputs
    except KeyError as unknown:
        raise ValueError(*unknown.args) from None
    runner = run.core.by_name[node]
    if not isinstance(runner, AsyncRunner):
        raise ValueError(
            f"{node} makes no calls that can be set aside; name a node that awaits or has workers, such as a Call"
        )
    if not runner.outs.get("error"):
        how = f"connect {node}.error to a sink" if "error" in outputs else f"give {node} a port error, connect it"
        raise ValueError(
            f"the calls of {node} cannot be set aside, because no edge would take their items; {how}, and start the "
            f"run again"
        )
    return runner


def _with_message(report: SetAside) -> SetAside:
    node = report.node
    if not report.calls:
        return replace(report, message=f"{node} has no call that hangs, so nothing was set aside")
    leave = "leaves" if report.items == 1 else "leave"
    when = " when the run resumes" if report.is_paused else ""
    clauses = [
        f"set aside {how_many(report.calls, 'hanging call')} of {node}",
        f"{how_many(report.items, 'item')} {leave} by {node}.error{when}",
    ]
    if report.threads:
        were = "was" if report.threads == 1 else "were"
        clauses.append(f"{how_many(report.threads, 'thread')} {were} abandoned, and may still take effect")
    return replace(report, message="; ".join(clauses))
