"""Pass a run from one coordinator to another. The store decides: the process that has its lease leads.

A *standby* waits until it gets the lease. It then *adopts* the shards as they run, with the help of the `RunHandover`
in the store. If its code differs, or the run has ended, it starts the shards anew from their commits, as any resume
does. A coordinator that has lost the lease is *deposed*. The store refuses its writes, and the workers know its job no
more.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from streamweave_lab.cluster.coordinator import handover
from streamweave_lab.cluster.coordinator.handover import Intent, RunHandover
from streamweave_lab.cluster.coordinator.roster import KnownShard
from streamweave_lab.cluster.messages import ShardAnswer, pack
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.config.model import has_file
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.reconfigure.requests import RELOAD
from streamweave_lab.engine.reconfigure.target import Proposal
from streamweave_lab.errors import ConfigError, StateError, StoreHeldError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.file_errors import is_outage

if TYPE_CHECKING:
    from streamweave_lab.cluster.coordinator.coordinator import Coordinator

_POLL_SECONDS = 1.0
_GIVE_WAY_SECONDS = 8.0
"""A coordinator gives way once it has lacked the scheduler for so long while a standby has had it."""


async def wait_for_turn(cluster: Coordinator) -> RunHandover | None:
    """Stand by until this process has the lease, or is to end. Return how a run stood that ended meanwhile."""
    cluster.peers.watch()
    cluster.begin_chore("scheduler", partial(_watch_scheduler, cluster))
    at_first = await cluster.store.insist(_read_handover, cluster)
    while cluster.orders.wanted == "run":
        cluster.finish_chores()
        held = await cluster.store.insist(cluster.store.unchecked.held, cluster.name)
        if held is not None and held.holder != cluster.peers.leader:
            cluster.events.add("coordinator.standing_by", f"standing by for the coordinator {held.holder}")
            cluster.peers.leader = held.holder
        if held is None:
            last: RunHandover | None = await cluster.store.insist(_read_handover, cluster)
            ended = last if last is not None and last.has_ended and last != at_first else None
            if ended is not None and not ended.wants_restart:
                cluster.events.add("coordinator.not_needed", "the coordinator has ended the run, so its standby ends")
                cluster.order(wanted=ended.wanted)
                return ended
            if cluster.heartbeats.members:  # without scheduler and workers, another standby may do better
                with suppress(StoreHeldError):
                    await cluster.store.insist(cluster.store.take)
                    if (leader := cluster.peers.leader) is not None:
                        level = "warning" if ended is None else "info"
                        message = f"this process takes over from the coordinator {leader}"
                        cluster.events.add("coordinator.took_over", message, level=level, subject=leader)
                    return ended
        await cluster.rest(_POLL_SECONDS)
    return None


async def _watch_scheduler(cluster: Coordinator) -> None:
    while True:
        await cluster.update_workers()
        cluster.publish()
        await asyncio.sleep(_POLL_SECONDS)


def _read_handover(cluster: Coordinator) -> RunHandover | None:
    try:
        return handover.read(cluster.log)
    except StateError as error:
        if is_outage(error):
            raise
        return None  # no coordinator has made the tables yet


async def take_over(cluster: Coordinator, left: RunHandover | None, ended: RunHandover | None) -> bool:
    """Continue with what the user has asked of the earlier coordinator. Return whether its shards were adopted.

    `left` is its handover, and `ended` the result of `wait_for_turn`.
    """
    if cluster.may_stand_by:
        _read_configuration_again(cluster)
    if left is None or (left.has_ended and ended is None):
        return False
    if cluster.may_stand_by and not left.wants_restart:
        cluster.intent = left.intent.model_copy(update={"by_signal": False})
        if await _adopt(cluster, left):
            return True
    elif cluster.beginning.resume is True:
        cluster.intent = Intent(is_paused=left.intent.is_paused)
    # Workers stop the earlier shards to load other code. If this start then fails, nobody must adopt them.
    await cluster.store.insist(handover.write, cluster.log, left.model_copy(update={"code": ""}))
    return False


def _read_configuration_again(cluster: Coordinator) -> None:
    """Take what a reload would take. The files may have changed, and secrets rotated, while this process has waited."""
    if (old := cluster.beginning.config) is None or not has_file(old):
        return
    new, planned = cluster.changes._plan(RELOAD, old)
    cluster.secrets.learn(new)
    cluster.beginning.config = new
    if planned.refused:
        message = f"{'; '.join(planned.refused)}; this process keeps what it has read from the file before"
        cluster.events.add("config.rejected", message, level="warning")


async def _adopt(cluster: Coordinator, left: RunHandover) -> bool:
    """Continue the run that `left` describes, without restarting its shards. Return False if that is not possible."""
    try:
        if left.code != cluster.code_digest or cluster.beginning.asked_shards not in (None, left.shards):
            raise ConfigError("its graph", ("the code, an argument or the number of shards differs",))
        cluster.changes.take_over(left.changes, cluster.beginning.config)
    except ConfigError as error:
        message = f"the shards start again from their last commits, because this process has a change in {error}"
        cluster.events.add("coordinator.differs", message, level="warning")
        return False
    await cluster.changes.continue_history(left.changes)
    cluster.set_job(replace(cluster.unpacked_job, plan=plan_spread(cluster.plan.graph, left.shards)), origin=left.job)
    cluster.run_number, cluster.has_adopted = left.run, True
    for row in await cluster.store.insist(cluster.log.shards):
        cluster.roster.shards[row.shard] = KnownShard(row.shard, answer=ShardAnswer(row.epoch, status=None))
    cluster.beginning.description = "which it has taken over as they ran"
    if cluster.config is not None:
        cluster.config_target.stored = Proposal(cluster.config, cluster.reloads.version, verify=0.0, undoes_harm=False)
    cluster.order(config_version=cluster.reloads.version, config=pack(cluster.config), verify=left.changes.verify)
    cluster.let_shards_begin()
    cluster.begin_chore("change", partial(_finish_change, cluster))
    return True


async def _finish_change(cluster: Coordinator) -> None:
    """Once the adopted shards have answered, judge the earlier coordinator's last change of the configuration."""
    await cluster.until(lambda: cluster.lifecycle.state is not State.STARTING)
    await cluster.begin_record()
    newest = max(shard.answer.acknowledged for shard in cluster.roster.shards.values())
    if newest > cluster.orders.config_version:
        message = f"the store has lost version {newest}, so all shards return to version {cluster.reloads.version}"
        cluster.events.add("store.went_back", message, level="warning")
        cluster.changes.begin_again(cluster.config, newest + 1)
        cluster.config_target.send_present()
    else:
        await cluster.changes.finish_watching()
        await cluster.config_target.take_back_if_refused(cluster.orders.config_version)


def check_leadership(cluster: Coordinator) -> None:
    """Raise StoreHeldError if another process has taken the run over."""
    lease = cluster.store.lease
    if lease is not None and lease.is_lost:
        raise _deposed(cluster, lease.lost_to or "an unknown process")
    if cluster.store.lease_problem:  # the store cannot tell, but the successor's note at the scheduler can
        for name, note in cluster.peers.living().items():
            if note.term > cluster.store.term:
                raise _deposed(cluster, name)


async def give_way_without_scheduler(cluster: Coordinator) -> None:
    """Return when the scheduler is back. Raises: StoreHeldError if it is away only for this process."""
    since = SYSTEM_CLOCK.now()
    while not cluster.reaches_scheduler:
        able = [name for name, note in cluster.peers.living().items() if note.reaches_scheduler]
        if not able:
            since = SYSTEM_CLOCK.now()
        elif SYSTEM_CLOCK.now() - since >= _GIVE_WAY_SECONDS:
            why = f"this coordinator of {cluster.name!r} cannot reach the scheduler, and gives way to {able[0]}"
            raise StoreHeldError(why, code="store_lost")
        await asyncio.sleep(_POLL_SECONDS)


def _deposed(cluster: Coordinator, successor: object) -> StoreHeldError:
    why = f"another coordinator of {cluster.name!r} has taken over its store, so this one orders nothing: {successor}"
    return StoreHeldError(why, code="store_lost")
