"""The steps by which a coordinator starts the shards of a run. One that fails before `begin` changes no state.

`prepare` checks the workers, takes the store's lease, and has every shard open its nodes. When all are prepared,
`begin` switches the store to the new run. The work in the store is that of `cluster.beginning`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from streamweave_lab.cluster import worker
from streamweave_lab.cluster.coordinator import handover, repairs, standby
from streamweave_lab.cluster.coordinator.placement import first_places, input_bytes
from streamweave_lab.cluster.coordinator.roster import MISSING_SECONDS, KnownShard
from streamweave_lab.cluster.messages import pack
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.config.model import lasting_values
from streamweave_lab.errors import StateError, UnreachableError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.cluster.coordinator.coordinator import Coordinator

_COPY_SECONDS = 60.0
_VERIFY_SECONDS = 300.0
"""How long a worker may take to check the last commits for damage."""


async def prepare(
    cluster: Coordinator, make_room: Callable[[], Awaitable[None]], ended: handover.RunHandover | None
) -> None:
    """Adopt the running shards, or have new ones open their nodes. A standby has the lease already."""
    if not cluster.may_stand_by:
        await _check(cluster)
        if cluster.orders.wanted != "run":
            return
        await make_room()
        await cluster.store.insist(cluster.store.take)
    if cluster.recording is not None:
        cluster.recording.open()
    number = await cluster.store.insist(cluster.log.next_run)
    await cluster.store.insist(handover.make_board, cluster.log)
    left = None
    if cluster.is_shared:
        cluster.peers.watch()
        left = await cluster.store.insist(handover.read, cluster.log)
        if await standby.take_over(cluster, left, ended):
            return
    if cluster.may_stand_by:
        await _check(cluster)
    cluster.run_number = number
    await _open_shards(cluster, left)


async def _divide_as_stored(cluster: Coordinator) -> None:
    """Take the number of shards from the state to resume, in case the store was busy when the plan was made."""
    shards = await cluster.store.insist(cluster.beginning.shards_for, cluster.plan.graph)
    if shards != cluster.plan.shards:
        cluster.set_job(replace(cluster.unpacked_job, plan=plan_spread(cluster.plan.graph, shards)))


async def try_out(cluster: Coordinator, *, is_on_workers_machine: bool, shares_store: bool) -> None:
    """Raise the error on which this start would fail, so that an earlier run is not ended in vain."""
    if not shares_store:  # else the earlier run itself holds the store
        held_error = await cluster.store.insist(cluster.log.store.held, cluster.name)  # None if nobody has the lease
        if held_error is not None:
            raise held_error
    await cluster.store.insist(
        cluster.beginning.try_out, cluster.plan, cluster.config, is_on_workers_machine, is_slow=True
    )


async def _check(cluster: Coordinator) -> None:
    """Check the workers before anything in the store is changed."""
    await _divide_as_stored(cluster)
    await cluster.workers.connect()
    cluster.reaches_scheduler = True
    cluster.heartbeats.update(await cluster.workers.addresses())
    # Workers load the graph, unless that would disturb an earlier run.
    await cluster.heartbeats.admit_all(has_store=False)
    if not any(each.is_admitted and not each.is_paused for each in cluster.heartbeats.members.values()):
        paused = ", ".join(each.name for each in cluster.heartbeats.members.values() if each.is_paused)
        but = f" but those that have paused for lack of memory ({paused})" if paused else ""
        raise UnreachableError(f"the Dask scheduler at {cluster.workers.address} has no workers{but}; start some first")


async def _open_shards(cluster: Coordinator, left: handover.RunHandover | None) -> None:
    """Have every shard open its nodes and check its sinks. The state in the store stays as it is."""
    # Now that this run has the lease, the other workers load it too.
    await cluster.heartbeats.admit_all(has_store=True)
    await _wait_for_proofs(cluster)
    if await cluster.store.insist(cluster.beginning.fits, cluster.plan) and not await _workers_find_damage(cluster):
        await cluster.store.insist(cluster.beginning.keep_in_place)
    else:  # the stored state must be divided anew, or taken from a backup
        await cluster.store.insist(cluster.beginning.move, cluster.plan, is_slow=bool(cluster.beginning.resume))
    await _take_lasting_values(cluster)
    if left is not None and cluster.may_stand_by:  # its own journal lacks what other coordinators have changed
        await cluster.changes.continue_history(left.changes)
        cluster.config_target.send_present()
    numbers = sorted(frozenset[int]().union(*cluster.plan.places.values()))  # each shard that runs a node
    sizes = await asyncio.to_thread(input_bytes, cluster.plan)
    places = first_places(cluster.available_workers(), numbers, sizes)
    for number in numbers:
        cluster.roster.shards[number] = shard = KnownShard(number)
        await repairs.start_shard(cluster, shard, places.get(number))
    cluster.order()  # no change, but it makes the next rounds quick


async def _take_lasting_values(cluster: Coordinator) -> None:
    """Take over the values that the earlier run was given, now that it has ended and its state is known."""
    carried = await cluster.store.insist(cluster.beginning.carried, cluster.plan.graph)
    for event, message, level in carried.events():
        cluster.events.add(event, message, level=level)
    if carried.config == cluster.config and lasting_values(carried.config) == lasting_values(cluster.config):
        return
    cluster.changes.begin_with(carried.config)
    # Shards open their nodes with the configuration of the job, so the workers need another job.
    await cluster.unload_job()
    cluster.set_job(replace(cluster.unpacked_job, config=cluster.config))
    cluster.heartbeats.update(await cluster.workers.addresses())
    await cluster.heartbeats.admit_all(has_store=True)
    if cluster.orders.config_version:  # a journal has numbered the first version
        cluster.order(config=pack(cluster.config))
    await _wait_for_proofs(cluster)


async def _wait_for_proofs(cluster: Coordinator) -> None:
    """Wait until a worker has written to the store, and briefly for the others. Raises: StateError if none ever can."""
    began = SYSTEM_CLOCK.now()
    while cluster.orders.wanted == "run":
        await cluster.heartbeats.beat(cluster.orders)
        members, waited = cluster.heartbeats.members.values(), SYSTEM_CLOCK.now() - began
        have_all_tried = all(each.reaches_store is not None for each in members)
        if cluster.available_workers() and (have_all_tried or waited > MISSING_SECONDS):
            return
        if members and not any(each.store.may_pass for each in members):
            raise StateError(f"no worker can use the store: {next(iter(members)).store.problem}")
        cluster.publish()
        await cluster.rest(min(0.5, 0.01 + waited / 4))
        standby.check_leadership(cluster)
        cluster.finish_chores()
        await cluster.update_workers()


async def _workers_find_damage(cluster: Coordinator) -> bool:
    """Have the workers verify the last commits. If one does not answer, its shards notice damage themselves."""
    available = cluster.available_workers()
    calls = (
        cluster.workers.call(
            address,
            worker.finds_damage,
            cluster.job.id,
            range(n, cluster.plan.shards, len(available)),  # this worker's share of the shards
            seconds=_VERIFY_SECONDS,
        )
        for n, address in enumerate(available)
    )
    return True in await asyncio.gather(*calls, return_exceptions=True)


async def begin(cluster: Coordinator) -> None:
    """Switch the store to this run and let the shards begin, now that all are prepared."""
    beginning = cluster.beginning
    # Save old state that a new start may discard by mistake. Do it first: this process may die in the next step.
    if warning := await cluster.store.insist(beginning.leave_behind, cluster.plan.graph):
        cluster.events.add("run.began_anew", warning, level="warning")
    for event, message, level, node in beginning.warnings():
        cluster.events.add(event, message, level=level, node=node)
    is_edit = await _copy_if_edited(cluster)
    await cluster.store.insist(beginning.begin, cluster.plan, cluster.run_number, cluster.reloads.version)
    if differs := await cluster.store.insist(beginning.differs, cluster.plan.graph, cluster.config):
        cluster.events.add("config.differs", differs, level="warning")
    if (keeper := cluster.edit_keeper) is not None:
        keeper.begin(keeper.copied_ahead() if is_edit else None)
    await cluster.begin_record()
    cluster.let_shards_begin()


async def _copy_if_edited(cluster: Coordinator) -> bool:
    """Copy the newest state if the run resumes from it with other code or settings, and return whether it does."""
    beginning = cluster.beginning
    if cluster.edit_keeper is None or beginning.resume is not True:
        return False
    differs = await cluster.store.insist(beginning.will_differ, cluster.plan.graph, cluster.config)
    if is_edit := differs or cluster.edit_keeper.is_start_an_edit:
        await cluster.copy_before_edit(_COPY_SECONDS)
    return bool(is_edit)
