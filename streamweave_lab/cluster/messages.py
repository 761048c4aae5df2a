"""The messages between the coordinator (the process that has started a run) and its workers, and their pickled form.

    once for each worker:   PackedJob  ->  Admission
    with every heartbeat:   Orders     ->  WorkerAnswer, with a ShardAnswer for each of its shards

Workers are Dask's processes. Each runs some *shards*: copies of the graph that handle a part of the items.

No message is stored. But keep the fields of `PackedJob`, `Machine` and `Admission`: a worker that has another release
of this package reads the first two, and refuses the job with the third.
"""

from __future__ import annotations

import os
import pickle
import platform
import socket
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Any, NamedTuple, cast
from uuid import uuid4

from streamweave_lab.cluster.exchange.flow import Credit
from streamweave_lab.cluster.plan.hot_shards import SenderSummary
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.shard.tables import Wanted
from streamweave_lab.cluster.user_code.gather import UserCode, pack_with_code
from streamweave_lab.config.model import Config
from streamweave_lab.engine.reports import Checkpointed
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.notebook_models import detach_notebook_models
from streamweave_lab.helpers.installation import VERSION
from streamweave_lab.helpers.masking.hiding import environment_secrets_in
from streamweave_lab.state.stores.database import TransactionalStore
from streamweave_lab.state.stores.sqlite import SqliteStore
from streamweave_lab.status.condition import Condition
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.signals.figures import ProcessStatus


@dataclass(frozen=True)
class Machine:
    """Where a process is, and which versions it has."""

    host: str
    process: int
    python: str
    """Such as "3.11": functions can be sent only between equal minor versions."""
    package: str
    """The version of streamweave_lab."""

    def __str__(self) -> str:
        return f"{self.host}:{self.process}"


@cache
def machine() -> Machine:
    """Describe this process."""
    python = ".".join(platform.python_version_tuple()[:2])
    return Machine(socket.gethostname(), os.getpid(), python, VERSION)


@dataclass(frozen=True)
class Job:
    """Everything that a worker needs to run shards of a graph."""

    plan: SpreadPlan
    config: Config | None
    store: TransactionalStore
    commit_every: float | None
    """The user's `checkpoint_every`: seconds between two commits of a shard. With None, the worker decides."""
    resume: bool = False
    """Whether shards continue from their last commits, unless the coordinator has prepared another state for them."""
    allow_changed: bool = False
    """Whether the state of a graph with other nodes is accepted."""
    has_temporary_store: bool = False
    start_name: str = field(default_factory=lambda: uuid4().hex)
    """Tells this start from all others, also from those with another store."""


@dataclass(frozen=True)
class PackedJob:
    """A Job as bytes, so that Dask's scheduler needs none of the user's modules."""

    id: str
    graph: str
    coordinator: Machine
    needs_same_host: bool
    """True with a SQLite store, which only workers on the coordinator's machine can open."""
    store: str
    """Where the state is, without a password."""
    data: bytes = field(repr=False)
    """The pickled Job."""
    code: UserCode = field(repr=False)
    """The user's code that a worker needs to unpickle `data`."""
    origin: str = ""
    """The id of the job with which the run began. It stays when a standby takes over, whose job has another `id`."""
    secrets: tuple[str, ...] = field(default=(), repr=False)
    """The secrets of the coordinator's environment that `data` contains. A worker may not know them as secrets."""


class Admission(NamedTuple):
    """A worker's answer when it is asked to load a job."""

    name: str
    """The worker's host and process id."""
    refusal: str | None
    """Why it cannot run the job."""
    is_paused: bool = False
    """Whether Dask starts no tasks on this worker, because it lacks memory."""
    is_loaded: bool = False
    """False without a refusal means "not yet": an earlier run of the graph still needs other code there."""


@dataclass(frozen=True)
class ShardOrders:
    """The state that all shards should be in. Every heartbeat repeats it, so a lost message does no harm."""

    number: int = 0
    """Rises with each change, so that orders which arrive late are ignored."""
    wanted: Wanted = "run"
    """The shards' order: run, drain, suspend or stop."""
    seconds: float = 30.0
    """The time that is left for a drain or suspend."""
    config_version: int = 0
    """0 as long as the configuration is that of the Job."""
    config: bytes = field(default=b"", repr=False)
    """The configuration of that version, pickled."""
    verify: float = 0.0
    """For this many seconds, a shard that fails blames the new configuration and goes back to the old one."""
    credits: Mapping[str, Credit] = field(default_factory=dict)
    """By edge between shards: how many items each sender may safely have in flight."""
    has_backlog: bool = False
    """Whether the sources have much left to read, and only the fixed costs of commits and blocks slow them down."""
    is_begun: bool = False
    """Whether every shard was prepared and the store was switched to this run, so that items may flow."""


@dataclass(frozen=True)
class ShardAnswer:
    """The state of one shard, as its worker knows it."""

    epoch: int
    """Rises whenever a worker takes the shard over."""
    status: Status | None
    """None while the shard waits for its start."""
    problem: Condition | None = None
    """Why it waits."""
    config_version: int = 0
    """The version of the configuration that the shard runs with."""
    acknowledged: int = 0
    """The newest version of the configuration that it has accepted or refused."""
    refusal: tuple[str, ...] = ()
    """Why it refused that version."""
    phases: dict[str, float] = field(default_factory=dict)
    """The seconds of each phase of its drain."""
    last_commit: Checkpointed | None = None
    is_prepared: bool = False
    """Whether its nodes are open, and its sinks have agreed to start."""
    store_problem: Condition | None = None
    """Why it cannot read its state, or the items from other shards."""
    is_idle: bool = False
    """Whether it has nothing to commit."""
    keys: Mapping[str, SenderSummary] = field(default_factory=dict)
    """By sending node: which shards and keys its recent items went to, to find overloaded shards."""
    misfit: str | None = None
    """Why its nodes have refused the state to resume from."""


class StoreLink(NamedTuple):
    """How a worker reaches the store."""

    proof_age: float = 0.0
    """The seconds since its last write that has arrived; infinity before the first."""
    problem: str | None = None
    may_pass: bool = True
    """False if waiting does not help with the `problem`, as with a wrong password."""


@dataclass(frozen=True)
class WorkerAnswer:
    """The answer to a heartbeat."""

    shards: dict[int, ShardAnswer]
    events: tuple[EventStatus, ...]
    """Those that the coordinator does not have yet, oldest first."""
    event_count: int
    """How many events the worker has had. The next heartbeat passes it back, to get only newer ones."""
    is_paused: bool = False
    """Whether Dask starts no tasks on this worker, because it lacks memory."""
    store: StoreLink = field(default_factory=StoreLink)
    process: ProcessStatus | None = None


def pack(value: object) -> bytes:
    """Return a value as bytes, with the code of functions and classes that another process cannot import."""
    import cloudpickle

    return cast("bytes", cloudpickle.dumps(value))


def pack_job(job: Job, origin: str = "") -> PackedJob:
    """Return a job as bytes, with a new id. Raises: GraphError naming the node that cannot be sent."""
    graph = job.plan.graph
    detach_notebook_models()
    Definitions(graph)  # does the lazy imports that the nodes use
    try:
        data, code = pack_with_code(job, graph)
    except Exception as error:
        culprit = next((f"node {node.name!r} of " for node in graph if not _can_pack(node)), "")
        raise GraphError(
            f"{culprit}graph {graph.name!r} cannot be sent to other processes: {error}; make files, connections, locks "
            f"and generators in a node's `opened`, not in `__init__` or in a notebook cell"
        ) from error
    job_id = uuid4().hex
    return PackedJob(
        id=job_id,
        origin=origin or job_id,
        graph=graph.name,
        coordinator=machine(),
        needs_same_host=isinstance(job.store, SqliteStore),
        store=job.store._where,
        data=data,
        code=code,
        secrets=environment_secrets_in(data),
    )


def _can_pack(value: object) -> bool:
    try:
        pack(value)
    except Exception:
        return False
    return True


def unpack(data: bytes) -> Any:
    """Return the value that `pack` was given in another process of the same run."""
    return pickle.loads(data)  # noqa: S301 - from this run's own processes, as all of Dask's messages
