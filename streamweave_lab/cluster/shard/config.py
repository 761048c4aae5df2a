"""The configuration of one shard: which version it starts with, and whether it accepts or refuses a new one.

The coordinator sends each new version to all workers in its `ShardOrders`. `HostedShard` calls `choose` before it
starts a run of the shard, `follow` when new orders come, and `is_to_blame` when the run has ended. It reports
`acknowledged` and `refusal` to the coordinator, which takes the version back on all shards if one has refused it.

A run that was started without a configuration has versions too: it gets a configuration when a node is first tuned.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from streamweave_lab.cluster.messages import ShardOrders
from streamweave_lab.cluster.shard.tables import ClusterRecord
from streamweave_lab.config.history import Version, restore_version
from streamweave_lab.config.model import Config, NoSettings
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.reconfigure.requests import ConfigRequest
from streamweave_lab.engine.reconfigure.tune_nodes import only_tunes
from streamweave_lab.engine.reports import Reloaded
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

ANSWER_SECONDS = 0.5
"""The longest time that a worker delays its answer to a heartbeat with a new configuration."""
_POLL_SECONDS = 0.005
_HOLD_SECONDS = 5.0
"""The longest time for which a shard takes no new items while it switches."""


class _Fallback(NamedTuple):
    """The version to which a shard returns if it fails before `until`, while the coordinator watches a newer one."""

    config: Config | None
    version: int
    until: float


class ShardConfig:
    """Keeps one shard at the configuration in the orders. A shard only reports failures; the coordinator judges."""

    def __init__(self, config: Config | None) -> None:
        self.config = config
        self.version = 0
        """The version of `config`; 0 until the store or the orders have given it a number."""
        self.acknowledged = 0
        """The newest version that the shard has taken or refused."""
        self.refusal: tuple[str, ...] = ()
        """Why it refused that version."""
        self._requested_version = 0
        """The newest version that `follow` need not apply, because it is applied or under way."""
        self._fallback: _Fallback | None = None
        self._has_failed_at_barrier = False
        """Whether the run has failed while it switched to a new version."""
        self._apply_tasks: set[asyncio.Task[None]] = set()

    def choose(self, record: ClusterRecord, orders: ShardOrders, ordered_config: Config | None) -> None:
        """Set `config` for a start: the newest of the store's `record` and the orders, unless the shard refused it."""
        stored_version = record.config_version
        has_refused_newest = self.refusal and self.acknowledged >= max(stored_version, orders.config_version)
        if has_refused_newest:
            return
        if orders.config_version >= stored_version:
            self.config = ordered_config
            self.refusal = ()
            self.version = self._requested_version = self.acknowledged = orders.config_version
            return
        self.version = stored_version  # not acknowledged yet: the store has no secrets, and the next orders bring them
        if record.config is not None:
            # The stored values take the form of an entry of the history, from which a Config can be restored.
            present = self.config or NoSettings()
            stored = Version(
                id=stored_version,
                version=stored_version,
                outcome="applied",
                at=0.0,
                values=record.config,
                schema_version=type(present).schema_version,
            )
            self.config, _notes = restore_version(present, stored, old_config=None)

    def follow(self, run: LocalRun, orders: ShardOrders, ordered_config: Config | None) -> None:
        """Begin to apply the configuration of the orders, if it is new."""
        # `version` is ahead of the orders if `choose` took it from the store.
        if orders.config_version > self._requested_version and orders.config_version >= self.version:
            self._requested_version = orders.config_version
            task = asyncio.create_task(self._apply(run, orders, ordered_config, tuple(self._apply_tasks)))
            self._apply_tasks.add(task)
            task.add_done_callback(self._apply_tasks.discard)

    async def is_to_blame(self, run: LocalRun, orders: ShardOrders) -> bool:
        """Return whether an ended run has failed with a new version. The shard then refuses it, and starts again."""
        await asyncio.gather(*self._apply_tasks)
        fallback = self._fallback
        self._fallback = None
        if self._has_failed_at_barrier:  # `_apply` has noted the refusal already
            self._has_failed_at_barrier = False
            return True
        if run.failure is None or fallback is None:
            return False
        if SYSTEM_CLOCK.now() > fallback.until or orders.wanted != "run":  # too late, or told to pause or end
            return False
        self.refusal = _failure_reasons(run)
        self.config = fallback.config
        self.version = fallback.version
        return True

    async def _apply(
        self, run: LocalRun, orders: ShardOrders, config: Config | None, earlier: tuple[asyncio.Task[None], ...]
    ) -> None:
        """Switch the run to the version in `orders` after the `earlier` switches, and note the outcome."""
        await asyncio.gather(*earlier)  # else `run.config` may be about to change
        report = None if config is None or config == run.config else await _switch(run, config)
        if report is None and config is not None:
            run.execution.config = config  # values from the store's record lack the notes on what lasts over a resume
        if report is None or report.applied:
            self._fallback = None
            if orders.verify:  # the seconds for which the coordinator watches the new version
                self._fallback = _Fallback(self.config, self.version, until=SYSTEM_CLOCK.now() + orders.verify)
            self.config = config
            self.version = orders.config_version
            self.refusal = ()
        elif self._has_failed_at_barrier:
            # An earlier version has ended the run, so this one is for the next start.
            self._requested_version = self.acknowledged
            return
        elif run.failure is not None:
            self.refusal = _failure_reasons(run)
            self._has_failed_at_barrier = True
        elif run.lifecycle.state is State.RUNNING:
            self.refusal = report.refused
        else:
            self._requested_version = self.version  # it was paused meanwhile: ask again later
            return
        self.acknowledged = orders.config_version


async def until_acknowledged(shards: Sequence[ShardConfig], orders: ShardOrders) -> None:
    """Wait briefly until shards have taken or refused the version in the orders. On any event loop.

    A worker answers the heartbeat only after this. Describing its shards again and again would slow their switch.
    """
    deadline = SYSTEM_CLOCK.now() + ANSWER_SECONDS
    for shard in shards:
        while shard.acknowledged < orders.config_version and SYSTEM_CLOCK.now() < deadline:  # noqa: ASYNC110 - set by another thread
            await asyncio.sleep(_POLL_SECONDS)


async def _switch(run: LocalRun, config: Config) -> Reloaded:
    """Give a shard's run exactly this configuration.

    A setting travels as a barrier behind the queued items, and only after the barrier of a commit that is under way.
    The shard then takes no new items, so that the two barriers together wait only for the items that it has now.
    """
    # Not `run.configure`, which would keep tuning that the ordered version takes back.
    request = ConfigRequest(lambda _: config, only_tunes=True)
    is_behind_commit = run.execution.changing.locked() and not only_tunes(run.config, config)
    switching = asyncio.ensure_future(run.changes.carry_out(request, 0.0))
    if is_behind_commit:
        with suppress(TimeoutError):
            async with asyncio.timeout(_HOLD_SECONDS), run.stepper.without_new_items(run.execution, nor_of_shards=True):
                await asyncio.wait([switching])
    return await switching


def _failure_reasons(run: LocalRun) -> tuple[str, ...]:
    failure = run.failure
    return () if failure is None else (f"{failure.node}: {run.execution.error_shown(failure.error)}",)
