"""Keep in the store all that another coordinator needs to continue a run: the `RunHandover`.

The coordinator writes it with each order, and in the same transaction the row that shards read when they start without
a coordinator. It also compares the stored one with its own regularly. That makes up for a write that has failed, and
for one that a failover of the database has lost.
"""

from __future__ import annotations

import asyncio
import json
import re
from contextlib import suppress
from hashlib import sha256
from typing import TYPE_CHECKING

from pydantic import BaseModel

from streamweave_lab.cluster.board import HANDOVER, NOTE_SECONDS, SCHEMA, read_notes, text_of, write_note
from streamweave_lab.cluster.messages import Job, PackedJob
from streamweave_lab.cluster.shard.tables import ShardLog, Wanted
from streamweave_lab.engine.reconfigure.saved_changes import SavedChanges
from streamweave_lab.errors import StateError
from streamweave_lab.graph.code.definitions import Definitions

if TYPE_CHECKING:
    from streamweave_lab.cluster.coordinator.coordinator import Coordinator


class LostBeginningError(StateError):
    """The store has gone back to a time before this run began."""


class Intent(BaseModel):
    """The state that the user has asked for. The shards' orders may differ: a savepoint pauses them too."""

    is_paused: bool = False
    ending: Wanted | None = None
    seconds: float = 0.0
    """The timeout of the `ending`."""
    by_signal: bool = False
    """Whether a signal to the coordinator's process has asked for the `ending`."""


class RunHandover(BaseModel):
    """How a run stands. It has no secrets."""

    run: int
    shards: int
    job: str
    """The `origin` of the job that the workers have."""
    code: str
    """See `digest_of`."""
    intent: Intent
    wanted: Wanted
    changes: SavedChanges
    has_ended: bool = False
    has_failed: bool = False

    @property
    def wants_restart(self) -> bool:
        """Whether a standby should start the run again, because nobody has meant to end it for good."""
        return self.has_failed or (self.intent.ending == "suspend" and self.intent.by_signal)


def digest_of(job: Job, packed: PackedJob) -> str:
    """Return a text that is the same in two processes only if they have the same graph and code."""
    graph = job.plan.graph
    try:
        arguments = re.sub(r" at 0x\w+", "", repr([(node.name, node._arguments) for node in graph]))
    except Exception:  # of a user's `__repr__`
        return packed.id
    modules = sorted((name, module.text) for name, module in packed.code.modules.items())
    code = modules, sorted(packed.code.installed.items()), Definitions(graph).fingerprints()
    whole = packed.coordinator.package, code, arguments, [*map(str, graph.edges)], job.commit_every
    return sha256(repr(whole).encode()).hexdigest()[:16]


def of_run(cluster: Coordinator) -> RunHandover:
    """Return how the run of a coordinator stands now."""
    return RunHandover(
        run=cluster.run_number,
        shards=cluster.plan.shards,
        job=cluster.job.origin,
        code=cluster.code_digest,
        intent=cluster.intent.model_copy(),
        wanted=cluster.orders.wanted,
        changes=cluster.changes.saved(cluster.config_target.stored),
    )


def write(log: ShardLog, handover: RunHandover) -> None:
    """Store a handover. Raises: StateError."""
    config = handover.changes.present.entry
    with log.store.transaction(alone=False) as db:
        values = config.values if handover.changes.has_changed else None
        log.order_in(db, handover.run, handover.wanted, config.version or 0, values)
        write_note(db, log.graph, HANDOVER, handover)


def make_board(log: ShardLog) -> None:
    """Create the table for handovers, unless it exists. Only the holder of the lease does so. Raises: StateError."""
    with log.store.transaction(alone=False) as db:
        db.execute(SCHEMA)


def read(log: ShardLog) -> RunHandover | None:
    """Return the handover of the newest run; None if that run has left none. Raises: StateError."""
    with log.store.reading() as db:
        record, text = log.record_in(db), read_notes(db, log.graph).get(HANDOVER)
    try:
        handover = RunHandover.model_validate(json.loads(text or ""))
    except ValueError:  # it is missing or damaged, and the shards can still start from their commits
        return None
    if record is None or record.run != handover.run:
        return None
    if record.wanted == "stop" and handover.wanted != "stop":  # a run on one loop has taken the state, for example
        handover.has_ended = True
    return handover


async def keep_current(cluster: Coordinator) -> None:
    """Keep the stored handover up to date until the task is cancelled. Raises: LostBeginningError."""
    has_begun = True
    while has_begun:
        await asyncio.sleep(NOTE_SECONDS)
        with suppress(StateError):  # the lease reports an outage
            has_begun = await cluster.store.call(_write_if_other, cluster.log, of_run(cluster))
    raise LostBeginningError(f"{cluster.job.store} has gone back to a time before this run began, so it begins again")


def _write_if_other(log: ShardLog, handover: RunHandover) -> bool:
    """Store a handover unless it is there. Return whether the store knows that its run has begun."""
    with log.store.reading() as db:
        record, text = log.record_in(db), read_notes(db, log.graph).get(HANDOVER)
    if record is None or record.run < handover.run:
        return False
    if text != text_of(handover):
        write(log, handover)
    return True
