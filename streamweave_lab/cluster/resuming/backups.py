"""Keep a few older states of all shards, for a resume that finds the newest one damaged.

A shard is a copy of the graph that handles some of the keys, and commits its own checkpoints. An older checkpoint of a
single shard would not fit the others, so a backup copies the checkpoints of all at once. The run makes one at its start
and every five minutes. In each function, `log` gives access to the graph's rows in the store (it is unrelated to the
piece logs below), and `db` is a transaction under way. A backup has a part for each shard, and a "head" for the rest.

Backups are cheap, because large state is stored as a series of pieces (a "piece log"), which a backup shares with the
checkpoint that it copies. But one damaged piece ruins all who share it. So the two newest backups are kept, and also
the newest one that shares no piece log with the latest.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from streamweave_lab.cluster.resuming.copies import copy_current, delete_copy, read_copy, read_part, stored_under
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.resuming.stored_state import Head, WholeState
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.manifest import logs_in
from streamweave_lab.state.outages import impatiently
from streamweave_lab.state.savepoints import stored_name
from streamweave_lab.state.stores.database import Database

_EVERY_SECONDS = 300.0
_PREFIX = "+backup-"
"""A backup is named by this and a number. No savepoint has such a name."""
_NEWEST_KEPT = 2


def names(log: ShardLog, db: Database) -> list[str]:
    """Return the names of the backups, the newest first."""
    backups = []
    for _, stored_as in stored_under(db, stored_name(log.graph, _PREFIX)):  # as "graph@name" or "graph@name/shard"
        name_and_shard = stored_as.partition("@")[2]
        backups.append(name_and_shard.partition("/")[0])
    return list(dict.fromkeys(backups))


def read(log: ShardLog, db: Database, name: str) -> WholeState:
    """Return a backup. Raises: StateError naming the damage."""
    state = read_copy(log, db, name)
    when = datetime.fromtimestamp(state.head.taken_at, UTC)
    return replace(state, label=f"the state that the shards had at {when:%Y-%m-%d %H:%M:%S} UTC")


async def back_up_regularly(log: ShardLog, run: int, events: Events) -> None:
    """Make backups of the run with the number `run` until the task is cancelled."""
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
        if not _has_new_commits(log, db):
            return
    # The transaction is exclusive, so that no shard commits meanwhile. Shards are also blocked while it waits for its
    # lock, so it gives up soon.
    with impatiently(), log.store.transaction() as db:
        record = log.record_in(db)  # the graph's row, with the number of its newest run
        if record is not None and record.run == run:  # else a newer run has taken over
            back_up(log, db)


def back_up(log: ShardLog, db: Database) -> None:
    """Make a backup in a transaction during which no shard commits, and delete those that are not needed any more."""
    if not _has_new_commits(log, db):
        return
    older = names(log, db)
    last_number = max((int(each.removeprefix(_PREFIX)) for each in older), default=0)
    name = f"{_PREFIX}{last_number + 1}"
    copy_current(log, db, name)
    piece_logs = _piece_logs_of(log, db, name)
    independent = next((each for each in older if piece_logs.isdisjoint(_piece_logs_of(log, db, each))), None)
    for each in older[_NEWEST_KEPT - 1 :]:  # the new backup is one of those that are kept
        if each != independent:
            delete_copy(log, db, each)


def delete_all(log: ShardLog, db: Database) -> None:
    """Delete all backups, because the next run does not continue the shards that made them."""
    for name in names(log, db):
        delete_copy(log, db, name)


def _has_new_commits(log: ShardLog, db: Database) -> bool:
    """Return whether the shards have commits that the newest backup lacks."""
    commits = log.commits_in(db)
    backups = names(log, db)
    if commits and backups:
        with suppress(StateError):  # a damaged backup counts as missing
            newest_head = Head.of(read_part(log, db, backups[0], shard=None))
            return newest_head.commits != commits
    return bool(commits)


def _piece_logs_of(log: ShardLog, db: Database, name: str) -> set[str]:
    """Return the names of the piece logs in which the shards of a backup have their large state."""
    piece_logs: set[str] = set()
    for checkpoint_id, stored_as in stored_under(db, stored_name(log.graph, f"{name}/")):
        with suppress(StateError):  # a damaged part counts as using none
            manifest = log.store._manifest(db, stored_as, checkpoint_id)  # describes a checkpoint, without its state
            for references in logs_in(manifest).values():  # by node
                piece_logs.update(reference.log for reference in references)
    return piece_logs
