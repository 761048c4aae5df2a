"""The configuration of one shard: which version it starts with, and whether it takes or refuses a new one."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster.messages import Orders
from streamweave_lab.cluster.shard.tables import ClusterRecord
from streamweave_lab.config.history import Version, restore_version
from streamweave_lab.config.model import Config
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun

ANSWER_SECONDS = 0.5
"""For at most so long a worker delays its answer to a new configuration."""
_LOOK_SECONDS = 0.005
_HOLD_SECONDS = 1.0
"""For at most so long a shard takes no items of other shards, so that a change passes sooner."""


class _Trial(NamedTuple):
    """The version to which a shard returns if it fails before `until`, while the coordinator watches a newer one."""

    config: Config | None
    version: int
    until: float


class ShardConfig:
    """Follows the configuration in the orders. The coordinator judges a version; a shard only says if it fails."""

    def __init__(self, config: Config | None) -> None:
        self.config, self.version = config, 0
        self.acknowledged = 0
        """The newest version that the shard has taken or refused."""
        self.refusal: tuple[str, ...] = ()
        """Why it refused that version."""
        self._asked = 0
        self._trial: _Trial | None = None
        self._has_failed_at_barrier = False
        self._changes: set[asyncio.Task[None]] = set()

    def choose(self, record: ClusterRecord, orders: Orders, ordered: Config | None) -> None:
        """Start with the newest configuration, unless this shard has refused it. `ordered` is that of the orders."""
        number = record.config_version
        if self.config is None or (self.refusal and self.acknowledged >= max(number, orders.config_version)):
            return
        if orders.config_version >= number:
            self.config, self.refusal = ordered, ()
            self.version = self._asked = self.acknowledged = orders.config_version
            return
        self.version = number  # not acknowledged yet: the store has no secrets, and the next orders bring them
        if record.config is not None:
            schema = type(self.config).schema_version
            stored = Version(number, number, "applied", 0.0, values=record.config, schema_version=schema)
            self.config = restore_version(self.config, stored, None)[0]

    def follow(self, run: LocalRun, orders: Orders, ordered: Config | None) -> None:
        """Begin to apply the configuration of the orders, if it is new."""
        if orders.config_version > self._asked and orders.config_version >= self.version:
            self._asked = orders.config_version
            task = asyncio.create_task(self._apply(run, orders, ordered, tuple(self._changes)))
            self._changes.add(task)
            task.add_done_callback(self._changes.discard)

    async def is_to_blame(self, run: LocalRun, orders: Orders) -> bool:
        """Return whether an ended run has failed with a new version. The shard then refuses it, and starts again."""
        await asyncio.gather(*self._changes)
        trial, self._trial = self._trial, None
        has_failed, self._has_failed_at_barrier = self._has_failed_at_barrier, False
        if has_failed or run.failure is None or trial is None:
            return has_failed
        if SYSTEM_CLOCK.now() > trial.until or orders.wanted != "run":
            return False
        self.refusal, self.config, self.version = _why_failed(run), trial.config, trial.version
        return True

    async def _apply(
        self, run: LocalRun, orders: Orders, config: Config | None, earlier: tuple[asyncio.Task[None], ...]
    ) -> None:
        await asyncio.gather(*earlier)  # else `run.config` may be about to change
        await _let_commit_pass(run)
        report = None if config == run.config else await run.configure(config)
        if report is None or report.applied:
            self._trial = (
                _Trial(self.config, self.version, SYSTEM_CLOCK.now() + orders.verify) if orders.verify else None
            )
            self.config, self.version, self.refusal = config, orders.config_version, ()
        elif self._has_failed_at_barrier:
            self._asked = self.acknowledged  # an earlier version has ended the run: this one is for the next start
            return
        elif run.failure is not None:
            self.refusal, self._has_failed_at_barrier = _why_failed(run), True
        elif run.lifecycle.state is State.RUNNING:
            self.refusal = report.refused
        else:
            self._asked = self.version  # it was paused meanwhile: ask again later
            return
        self.acknowledged = orders.config_version


async def until_acknowledged(shards: Sequence[ShardConfig], orders: Orders) -> None:
    """Wait briefly until shards have taken or refused the version in the orders. On any event loop.

    A worker answers only then: describing its shards again and again would take the time that they need for it.
    """
    deadline = SYSTEM_CLOCK.now() + ANSWER_SECONDS
    for shard in shards:
        while shard.acknowledged < orders.config_version and SYSTEM_CLOCK.now() < deadline:  # noqa: ASYNC110 - set by another thread
            await asyncio.sleep(_LOOK_SECONDS)


async def _let_commit_pass(run: LocalRun) -> None:
    """Wait for a commit under way. Items that came in meanwhile would be a second queue before the change's barrier."""
    if (committing := run.execution.changing).locked():
        held = run.stepper.without_new_items(run.execution, of_shards=True)
        with suppress(TimeoutError):
            async with asyncio.timeout(_HOLD_SECONDS), held, committing:
                pass


def _why_failed(run: LocalRun) -> tuple[str, ...]:
    failure = run.failure
    return () if failure is None else (f"{failure.node}: {run.execution.error_shown(failure.error)}",)
