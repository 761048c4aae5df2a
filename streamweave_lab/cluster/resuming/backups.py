"""Keep a few older states of all shards, for a resume that finds the newest one damaged.

An older checkpoint of a single shard would not fit the others. These copies are cheap, because they share the pieces of
large state with the checkpoints.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from streamweave_lab.cluster.resuming.whole_state import (
    Head,
    WholeState,
    copy_present,
    delete_copy,
    read_copy,
    read_part,
    stored_under,
)
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.manifest import logs_in
from streamweave_lab.state.outages import impatiently
from streamweave_lab.state.savepoints import stored_name
from streamweave_lab.state.stores.database import Database

_EVERY_SECONDS = 300.0
_PREFIX = "+backup-"
"""No savepoint has such a name."""
_NEWEST = 2


def names(log: ShardLog, db: Database) -> list[str]:
    """Return the names of the backups, the newest first."""
    stored = stored_under(db, stored_name(log.graph, _PREFIX))
    return list(dict.fromkeys(graph.partition("@")[2].partition("/")[0] for _, graph in stored))


def read(log: ShardLog, db: Database, name: str) -> WholeState:
    """Return a backup. Raises: StateError naming the damage."""
    found = read_copy(log, db, name, "")
    when = datetime.fromtimestamp(found.head.taken_at, UTC)
    return replace(found, told=f"the state that the shards had at {when:%Y-%m-%d %H:%M:%S} UTC")


async def keep_regularly(log: ShardLog, run: int, events: Events) -> None:
    """Make backups until the task is cancelled."""
    while True:
        try:
            await asyncio.to_thread(keep_if_new, log, run)
        except StateError as error:
            if not is_outage(error):  # the shards report an outage
                events.add("checkpoint.failed", f"no backup of the shards: {error}", level="warning")
        await asyncio.sleep(_EVERY_SECONDS)


def keep_if_new(log: ShardLog, run: int) -> None:
    """Make a backup, unless no shard of the run has committed since the last. Raises: StateError."""
    with log.store.reading() as db:
        if not _is_new(log, db):
            return
    # Alone, so that no shard commits meanwhile. They also wait while this waits, so it gives up soon.
    with impatiently(), log.store.transaction() as db:
        if (record := log.record_in(db)) is not None and record.run == run:
            keep(log, db)


def keep(log: ShardLog, db: Database) -> None:
    """Make a backup in a transaction during which no shard commits, and delete those that are not needed any more."""
    if not _is_new(log, db):
        return
    older = names(log, db)
    name = f"{_PREFIX}{max((int(each.removeprefix(_PREFIX)) for each in older), default=0) + 1}"
    copy_present(log, db, name)
    # One damaged piece ruins all that share it, so one backup that shares none with the newest stays too.
    shared = _logs_of(log, db, name)
    apart = next((each for each in older if shared.isdisjoint(_logs_of(log, db, each))), None)
    for each in older[_NEWEST - 1 :]:
        if each != apart:
            delete_copy(log, db, each)


def forget(log: ShardLog, db: Database) -> None:
    """Delete all backups, because the next run does not continue the shards that made them."""
    for name in names(log, db):
        delete_copy(log, db, name)


def _is_new(log: ShardLog, db: Database) -> bool:
    commits = log.commits_in(db)
    for name in names(log, db)[:1]:
        with suppress(StateError):
            return bool(commits) and Head.of(read_part(log, db, name)).commits != commits
    return bool(commits)


def _logs_of(log: ShardLog, db: Database, name: str) -> set[str]:
    found: set[str] = set()
    for id_, graph in stored_under(db, stored_name(log.graph, f"{name}/")):
        with suppress(StateError):
            found.update(each.log for some in logs_in(log.store._manifest(db, graph, id_)).values() for each in some)
    return found
