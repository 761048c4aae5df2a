"""Keep the results of a shard's Calls when its run fails or is stopped, so that a resume does not pay for them again.

The shards go back to their last commits, which fit together. So the results since then are added to the snapshots of
the Calls in that commit, and nothing else in it changes. When their items come again, they need no call.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.cluster.shard.writer import ShardWriter
from streamweave_lab.engine.core.runners.calls.keeping import KeepingRunner
from streamweave_lab.engine.core.snapshots.unread import PASSED, RESULTS
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.resuming.replacing.paid_calls import after_calls_under_way, call_runners
from streamweave_lab.helpers.threads import in_thread
from streamweave_lab.state.store import Checkpoint, EncodedState

_STORE_SECONDS = 3.0
"""How long an ended shard waits for the store to take its results."""
_POLL_SECONDS = 0.01


class PaidCalls:
    """The results of the Calls in one run of a shard. Make this before the run's first item."""

    def __init__(self, run: Execution, writer: ShardWriter) -> None:
        self._writer = writer
        self._runners: list[KeepingRunner] = call_runners(run)
        self._results: dict[str, list[Any]] = {}
        for runner in self._runners:
            runner.note_results()
        if self._runners:
            run.keeps_work = lambda failed, end: after_calls_under_way(failed, partial(end, None))
            run.before_halt(self._collect)

    async def finish_calls(self, run: Execution, has_time: Callable[[], bool]) -> None:
        """Begin no further call, and wait for those under way while the shard `has_time`."""
        if self._runners and has_time():
            run.core.stop_turns()
        while has_time() and not run.lifecycle.over and any(runner.in_flight for runner in self._runners):  # noqa: ASYNC110 - a paused core reports nothing
            await asyncio.sleep(_POLL_SECONDS)

    async def save(self, log: ShardLog) -> None:
        """After the run's end, add the results to its last commit. If the store fails, a resume repeats the calls."""
        if any(self._results.values()):
            saving = asyncio.wrap_future(in_thread(partial(self._write, log), "results of calls"))
            await asyncio.wait([asyncio.gather(saving, return_exceptions=True)], timeout=_STORE_SECONDS)

    def _collect(self) -> None:
        self._results = {runner.node.name: runner.all_results() for runner in self._runners if runner.may_go_back}

    def _write(self, log: ShardLog) -> None:
        with self._writer.committing:
            log.amend(self._writer.shard, self._writer.epoch, self._with_results)

    def _with_results(self, last: Checkpoint) -> Checkpoint:
        nodes = dict(last.nodes)
        for runner in self._runners:
            name, pickled = runner.node.name, runner.node.pickled_state
            if self._results.get(name) and name in nodes:
                whole = nodes[name].value(pickled=pickled)
                whole["marks"] = {PASSED: 0} | whole["marks"] | {RESULTS: self._results[name]}
                nodes[name] = EncodedState.of(whole, nodes[name].version, pickled=pickled)
        return replace(last, nodes=nodes)
