"""Read-only helpers with which the runbook notebooks and the diagnosis examine a run on a cluster.

Such a run is divided into shards: copies of the graph that each handle a part of the keys. Each runs on a worker
process, named "host:pid", and regularly commits its state to the checkpoint store. A shard's epoch grows whenever a
worker takes it over. The coordinator is the service's own process, which assigns the shards.

Most functions read one Status, the document that describes the run. The last three read the store, so they also work
while the service is down. An `Incident` is the notebook's access to the service: `answering` returns its Status,
`until` polls that until a condition holds, and `look` runs a shell command.
"""

from __future__ import annotations

import asyncio
import json
import re
import shlex
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from streamweave_lab.cluster.coordinator.roster import MISSING_SECONDS
from streamweave_lab.errors import StateError
from streamweave_lab.runbooks.incident import Incident
from streamweave_lab.status.document import CheckpointStatus, EventStatus, ShardStatus, Status
from streamweave_lab.status.older import lacks_space as may_lack_space  # noqa: F401 - for copies of older runbooks

_COMMIT_SECONDS = 6.0
"""Longer than the time between two commits, unless `checkpoint_every` asks for more."""
_SHOWN_EVENTS = 8


async def look(incident: Incident, until: Callable[[Status], object] = bool, seconds: float = 15) -> Status:
    """Return the Status as soon as `until` is true of it, or after `seconds`. By default, return it at once.

    Raises: UnreachableError without an answer; ValueError if the run is not on several workers.
    """
    if (await incident.answering()).cluster is None:
        raise ValueError(
            f"the run at {incident.url} has no shards; follow a runbook for one process, such as not_ready"
        )
    with suppress(TimeoutError):
        return await incident.until("the run has settled", until, seconds)
    return await incident.answering()


async def settle(incident: Incident, status: Status | None, until: Callable[[Status], object], seconds: float) -> None:
    """Wait until `until` is true, but at most `seconds`. Without the `status` of a cluster, return at once."""
    if status is not None and status.cluster is not None:
        with suppress(TimeoutError):
            await incident.until("the run has settled", until, seconds)


def show(status: Status, *events: str) -> None:
    """Print the workers, the shards, and the newest events whose names begin with one of `events`."""
    print("The run is ready." if status.ready else f"The run is not ready: {'; '.join(status.reasons)}")
    if status.cluster is None:
        return
    print("Workers:", ", ".join(workers(status)) or "none")
    for shard in status.shards:
        age = "none" if shard.committed_at is None else f"{max(0, status.taken_at - shard.committed_at):.0f} s ago"
        facts = f"epoch {shard.epoch}, configuration {shard.config_version or '-'}, last commit {age}"
        print(f"Shard {shard.shard}: {shard.state} on {shard.worker}, {facts}")
        if shard.problem:
            print(f"  {shard.problem}")
    matching = sorted((event for event in status.events if event.event.startswith(events)), key=lambda event: event.at)
    for event in matching[-_SHOWN_EVENTS:]:
        print(f"{datetime.fromtimestamp(event.at, UTC):%H:%M:%S} UTC {event.event}: {event.message}")


def newest_event(status: Status, *names: str) -> EventStatus | None:
    """Return the newest event with one of these names."""
    return max((event for event in status.events if event.event in names), key=lambda event: event.at, default=None)


def workers(status: Status) -> tuple[str, ...]:
    """Return the workers that are connected, as "host:pid"."""
    return status.cluster.workers if status.cluster else ()


def busy_workers(status: Status) -> set[str]:
    """Return the connected workers that run a shard."""
    return {shard.worker for shard in status.shards if shard.state == "running"} & set(workers(status))


def missing(status: Status) -> list[int]:
    """Return the shards that no worker runs."""
    return [shard.shard for shard in status.shards if shard.state == "missing"]


def crashing(status: Status) -> list[int]:
    """Return the shards that wait because their workers have died after each start."""
    return [shard.shard for shard in status.shards if shard.problem_code == "crashes"]


def scheduler_is_lost(status: Status) -> bool:
    """Return whether the coordinator has lost the scheduler, and has not connected again."""
    event = newest_event(status, "scheduler.lost", "scheduler.connected")
    return event is not None and event.event == "scheduler.lost"


def failed_write(status: Status) -> CheckpointStatus | ShardStatus | None:
    """Return the part of a Status whose `problem` is that a write to the store or to a sink fails."""
    if status.checkpoint and status.checkpoint.problem:
        return status.checkpoint
    troubled = (shard for shard in status.shards if shard.problem)
    return next((shard for shard in troubled if shard.problem_code != "crashes"), None)  # a crash is no failed write


def store_problem(status: Status) -> str:
    """Return why shards cannot write to the store or to a sink; empty if they can."""
    return str(failed.problem) if (failed := failed_write(status)) else ""


def silent_workers(status: Status) -> set[str]:
    """Return the connected workers that seem to hang: a shard has gone missing, and they answer for none."""
    if (event := newest_event(status, "shard.missing")) is None:
        return set()
    # `heard_at` is when the shard's worker last answered for it; None if never.
    answering = {shard.worker for shard in status.shards if status.taken_at - (shard.heard_at or 0) < MISSING_SECONDS}
    suspects = {shard.worker for shard in status.shards if shard.state == "missing"}
    # Unless there are more workers than shards, each worker should answer for a shard. So suspect all workers, except
    # those that have joined since the shard went missing.
    if len(workers(status)) <= len(status.shards):
        later_joins = [each.subject for each in status.events if each.event == "worker.joined" and each.at > event.at]
        suspects |= {name for name in workers(status) if name not in later_joins}
    return (suspects & set(workers(status))) - answering


def hanging_worker(before: Status, after: Status, named: str = "") -> str | None:
    """Return the one worker that is silent in both Statuses; None if several are, because that may be the network.

    If the user has `named` a worker, only that one can be returned: if it is among the silent ones, or if the run has
    already dropped it as lost.
    """
    silent = silent_workers(before) & silent_workers(after)
    if not named:
        return next(iter(silent)) if len(silent) == 1 else None
    is_lost = any(each.event == "worker.lost" and each.subject == named for each in after.events)
    is_gone = is_lost and named not in workers(after)
    return named if named in silent or is_gone else None


def for_worker(command: str, worker: str) -> str:
    """Return a shell command with the parts of "host:pid" in place of {host} and {pid}. Raises: ValueError."""
    if not (match := re.fullmatch(r"(\w[\w.-]*):([1-9][0-9]*)", worker)):
        raise ValueError(f"{worker!r} is not the name of a worker; write it as host:pid, as `top` shows it")
    return command.replace("{host}", match[1]).replace("{pid}", match[2])


class KeepsCommitting:
    """A condition for `Incident.until`: the run is ready, and each shard has kept committing for over `seconds`.

    It compares each Status with earlier ones, because a shard still counts as running just after its worker's death. A
    takeover or a restart begins the count anew. A run without shards only needs to be ready.
    """

    def __init__(self, seconds: float = 0.0) -> None:
        self._seconds = seconds
        self._first_commit_at: dict[tuple[float | None, int, int], float] = {}
        """The time of the first commit that was seen of each attempt: (start of the run, shard, epoch)."""

    def __call__(self, status: Status) -> bool:
        """Note a Status, and return whether the condition holds."""
        if status.cluster is None:
            return status.ready
        working = [shard for shard in status.shards if shard.state != "stopped"]
        commits = {
            (status.started_at, shard.shard, shard.epoch): shard.committed_at
            for shard in working
            if shard.state == "running" and shard.committed_at is not None
        }
        self._first_commit_at = {attempt: self._first_commit_at.get(attempt, at) for attempt, at in commits.items()}
        steady_shards = sum(at > self._first_commit_at[attempt] + self._seconds for attempt, at in commits.items())
        return status.ready and bool(working) and steady_shards == len(working) and not store_problem(status)


def status_command(store: str, graph: str = "") -> str:
    """Return the shell command that shows the shards in a store. Raises: ValueError without a store."""
    if not store:
        raise ValueError("the parameter store is empty; set it to the SQLite file or the PostgreSQL URL of the run")
    words = ["streamweave-lab", "cluster", "status", "--store", store]
    if graph:
        words += ["--graph", graph]
    return shlex.join(words)


async def stored(incident: Incident, store: str, graph: str = "") -> list[dict[str, Any]]:
    """Return the store's record of each shard. Raises: StateError if it cannot be read."""
    output = await incident.look(f"{status_command(store, graph)} --json")
    if output.code:
        raise StateError(f"the store cannot be read; repair that before you start anything: {output!r}")
    return list(json.loads(output.text)["shards"])


async def still_commit(incident: Incident, store: str, graph: str = "") -> bool:
    """Watch a store for a few seconds, and return whether any shard writes to it. Raises: StateError."""
    before = await stored(incident, store, graph)

    async def has_changed() -> bool:
        await asyncio.sleep(_COMMIT_SECONDS / 2)
        return await stored(incident, store, graph) != before

    return await has_changed() or await has_changed()  # two halves, to answer sooner if a shard writes


Committing = KeepsCommitting
"""An older name, which copies of the notebooks use."""
