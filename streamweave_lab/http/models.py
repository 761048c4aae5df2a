"""The JSON bodies of the HTTP API of a run, as pydantic models.

A client controls a run with verbs: commands such as "drain" or "pause", each a method of the run and a POST route. A
`…Body` validates the request for a verb, and turns it into the method's arguments. A `…Document` describes an answer.
Carrying out a verb may take long, so the answer is an "operation", which the client can poll until it has ended.

The OpenAPI page is made from these classes, so their names, docstrings and descriptions are public.
"""

from __future__ import annotations

from typing import Annotated, Any, ClassVar, Generic, Literal, TypeVar

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field

from streamweave_lab.config.history import Outcome
from streamweave_lab.engine.protocol import Verb
from streamweave_lab.status.document import ClusterStatus, ShardStatus

R = TypeVar("R")
"""The type of a verb's report, which is what the run's method returns."""

Arguments = tuple[tuple[Any, ...], dict[str, Any]]
"""The positional and the keyword arguments of a verb."""


def _int_if_whole(value: Any) -> Any:
    """Accept 3.0 for 3: in JSON both are integers."""
    return int(value) if isinstance(value, float) and value.is_integer() else value


WholeNumber = Annotated[int, BeforeValidator(_int_if_whole)]
Seconds = Annotated[float, Field(ge=0, le=86_400, allow_inf_nan=False)]

# --- Requests ---


class Body(BaseModel):
    """The body of a request that controls the run. An empty body is an object without members."""

    model_config = ConfigDict(extra="forbid", strict=True)
    example: ClassVar[dict[str, Any]] = {}
    """A valid body, shown in error messages and on the OpenAPI page."""

    why: str = Field("", max_length=500, description="The reason; kept with events and configuration versions.")

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the arguments of the verb.

        `default_verify` is the server's value for the field `verify` of a ReloadBody. Other bodies ignore it.
        """
        return (), self.model_dump(exclude={"why"})


class EmptyBody(Body):
    """A request without options."""


class TimeoutBody(Body):
    """A request with a timeout."""

    example = {"timeout": 30}

    timeout: Seconds = Field(30.0, description="Seconds after which the run is stopped and drops what is left.")


# To verify a change is to watch the run afterwards, and to roll the change back if the run does worse.
class ReloadBody(Body):
    """A change of the configuration that can be verified."""

    example = {"why": "the limit was too tight", "verify": 5}

    verify: float | None = Field(
        None,
        ge=0,
        le=600,
        allow_inf_nan=False,
        description="Seconds to watch the run after the change; if it does worse, the change is rolled back. "
        "0 turns this off. By default as set with `run --verify`.",
    )

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the arguments of the verb, with `default_verify` if the request has no `verify`."""
        return (), self.model_dump(exclude={"why"}) | {"verify": self._verify_seconds(default_verify)}

    def _verify_seconds(self, default: float) -> float:
        return default if self.verify is None else self.verify


class ConfigureBody(ReloadBody):
    """New values for fields of the configuration."""

    example = {"changes": {"speed": 60}, "why": "the limit was too tight"}

    changes: dict[str, Any] = Field(
        min_length=1, max_length=1000, description='New values by dotted name: `{"speed": 60, "sink.path": "b"}`.'
    )

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the arguments by position: as keywords, they would collide with a setting named "verify"."""
        return (dict(self.changes), self._verify_seconds(default_verify)), {}


class TuneBody(ReloadBody):
    """New values for arguments of nodes."""

    example = {"nodes": {"tax": {"concurrency": 16}}, "why": "the API is slow"}

    nodes: dict[str, Annotated[dict[str, Any], Field(min_length=1, max_length=20)]] = Field(
        min_length=1,
        max_length=200,
        description='New values by node and argument: `{"tax": {"concurrency": 16}, "rows": {"lag": "70s"}}`. '
        "`tunable` in GET /status lists those that can change.",
    )

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the nodes as the one positional argument, and `verify`."""
        return (dict(self.nodes),), {"verify": self._verify_seconds(default_verify)}


class RollbackBody(ReloadBody):
    """The configuration version to go back to."""

    example = {"version": 1, "why": "errors rose"}

    # JavaScript and many JSON parsers read integers exactly only up to 2**53.
    version: WholeNumber | None = Field(
        None, ge=1, le=2**53, description="A version from GET /config/history; by default the previous one."
    )


class SavepointBody(Body):
    """The name of a new savepoint."""

    example = {"name": "before-1.5"}

    name: str = Field(max_length=200, description="Up to 64 letters, digits, `_`, `.` and `-`; not a number.")


# The verb "step" lets a paused run process a few items, or go on to an event time.
class StepBody(Body):
    """How far a paused run moves."""

    example = {"items": 1}

    items: WholeNumber | None = Field(
        None, ge=1, le=1_000_000, description="Items to let in; not together with `until`."
    )
    until: float | None = Field(None, allow_inf_nan=False, description="The event time to reach, in seconds.")
    timeout: Seconds = Field(30.0, description="Seconds to wait for items in flight.")


# A tap samples the items that pass some ports of the graph's nodes, without taking them out.
class TapBody(Body):
    """Which items to show."""

    example = {"pattern": "parse.*", "n": 5}

    pattern: str = Field(
        min_length=1, max_length=200, description='Ports, as a pattern like those for file names: "parse.*".'
    )
    n: WholeNumber = Field(10, ge=1, le=1000, description="Items to show of each port.")
    seconds: float | None = Field(None, ge=0, le=600, allow_inf_nan=False, description="The longest time to wait.")
    every: WholeNumber = Field(1, ge=1, le=1_000_000, description="Show one item in this many.")


# --- Answers ---


class ProblemDocument(BaseModel):
    """An error (RFC 9457): `type` names it for programs, `detail` says what to do."""

    model_config = ConfigDict(extra="allow")

    type: str
    title: str
    status: int
    detail: str
    problems: list[str] | None = Field(None, description="One sentence for each error, where there are several.")


# A probe is one of the health checks GET /live, /ready and /startup.
class CheckDocument(BaseModel):
    """One check of a probe."""

    name: str
    ok: bool
    detail: str


class HealthDocument(BaseModel):
    """The answer to a probe."""

    status: str = Field(description='Such as "ready" or "not ready".')
    reasons: list[str] = Field(description="Why not, one sentence for each reason.")
    since: str | None = Field(description="When this began (RFC 3339), if known.")
    graph: str | None = Field(None, description="The name of the graph; with `?verbose`.")
    state: str | None = Field(None, description="The state of the run; with `?verbose`.")
    checks: list[CheckDocument] | None = Field(None, description="Every check; with `?verbose`.")


class ProgressDocument(BaseModel):
    """How far an operation has come."""

    seconds: float = Field(description="Seconds since the request.")
    state: str = Field(description="The state of the run.")
    phase: str | None = Field(description="The phase of a drain: sources, in flight, windows, sinks, close.")
    queued: int = Field(description="Items that wait on edges.")
    held: int = Field(description="Items that nodes hold back.")


class OperationDocument(BaseModel, Generic[R]):
    """A verb that the run was asked to carry out."""

    id: str
    verb: Verb
    state: Literal["running", "done", "failed"]
    asked_at: float = Field(description="Wall time in seconds.")
    ended_at: float | None
    progress: ProgressDocument | None = Field(description="While the operation runs.")
    result: R | None = Field(description="The report, once the operation is done.")
    problem: ProblemDocument | None = Field(description="Why the operation failed.")


class OperationsDocument(BaseModel):
    """The latest operations, newest first."""

    operations: list[OperationDocument[Any]]


class ChangeDocument(BaseModel):
    """One field that would change."""

    field: str
    old: Any
    new: Any
    live: bool = Field(description="Whether the field can change while the run continues.")


class PlanDocument(BaseModel):
    """What a reload would change."""

    changes: list[ChangeDocument]
    refused: list[str] = Field(description="A sentence for each change that is not possible; then none is applied.")
    notes: list[str] = Field(description="A sentence for each value that a change at run time overrides.")


class VersionDocument(BaseModel):
    """A configuration that the run was started with or was asked to take."""

    id: int = Field(description="Its place in the history, which refused configurations have too.")
    version: int | None = Field(description="Its version number; null if it never was in force.")
    outcome: Outcome
    at: float = Field(description="Wall time in seconds.")
    who: str
    why: str
    request_id: str | None
    changes: list[ChangeDocument]
    schema_version: int | None
    fingerprint: str | None  # the sha256 of the configuration
    values: dict[str, Any]
    sources: dict[str, str] = Field(description="Where each value came from.")
    epoch: int | None  # the first epoch (numbered stretch of the stream) in which it was in force
    restores: int | None = Field(description="The version that a rollback brought back.")
    notes: list[str]


class HistoryDocument(BaseModel):
    """The last 100 configuration versions, newest first; secrets are masked."""

    versions: list[VersionDocument]


class TopologyDocument(BaseModel):
    """The graph as a drawing."""

    graph: str
    mermaid: str
    svg: str


# A shard is a copy of the graph that handles a part of the keys.
class ClusterDocument(ClusterStatus):
    """The health of a run on several workers, and its shards."""

    shards: tuple[ShardStatus, ...]
