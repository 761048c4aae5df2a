"""Declare what a console sends to its pages, besides the numbers of a frame.

mypy checks the functions that build the messages against these types, and `python -m tests.typescript` writes them as
TypeScript, docstrings included. Times are wall times in seconds, unless a field says otherwise.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, Generic, Literal, NotRequired, TypeVar, cast

from pydantic import BaseModel
from typing_extensions import TypedDict  # that of Python 3.11 forgets its bases

from streamweave_lab.engine.events.ways_on import FailureHelp
from streamweave_lab.status.document import BreakpointStatus, HoldingSplit, RefusalStatus, Standstill
from streamweave_lab.status.ending import ShownEnding
from streamweave_lab.status.signals.figures import CheckpointRecord

T = TypeVar("T")
IncidentTone = Literal["failed", "warning", "change", "muted", "ended"]
AdviceStage = Literal[
    "offer", "applying", "measuring", "helped", "failed", "unknown", "undone", "taken-back", "replaced"
]


class Plain(dict[str, Any], Generic[T]):
    """The type of a dict with the fields of the dataclass or model `T`, which need not be declared a second time."""


def plain(value: T) -> Plain[T]:
    """Return the fields of a dataclass or model, ready for JSON."""
    fields = value.model_dump(mode="json") if isinstance(value, BaseModel) else asdict(cast("Any", value))
    return cast("Plain[T]", fields)


class GraphNode(TypedDict):
    """A node, with the names of its ports. To keep large graphs small, what is false or empty is left out."""

    name: str
    kind: str
    role: Literal["source", "step", "sink"]
    ins: list[str]
    outs: list[str]
    sets_time: NotRequired[bool]
    """Whether it is a step that makes watermarks, as a source does."""
    has_keys: NotRequired[bool]
    has_rules: NotRequired[bool]
    """Whether it is an Expect."""
    keeps_letters: NotRequired[bool]
    """Whether it is a DeadLetters."""
    has_changes: NotRequired[bool]
    """Whether frames count its inserts, updates and deletions."""
    part: NotRequired[list[str]]
    """The parts that it belongs to, the outermost first."""


class GraphEdge(TypedDict):
    """An edge between two ports. `capacity` is that at the start; frames follow it on a cluster."""

    source: str
    target: str
    capacity: int


class RunShape(TypedDict):
    """What stays the same during a run: its names, in the order of the numbers in a frame."""

    graph: str
    host: str
    nodes: list[GraphNode]
    edges: list[GraphEdge]


class Topology(RunShape):
    """The shape of a run, and its address if it is in another process."""

    url: str | None


class PlacedSymptom(TypedDict):
    """One symptom at one place."""

    node: str | None
    sentence: str


class ConfigEdit(TypedDict):
    """A change of the configuration."""

    at: float
    by: str | None


class MuteNote(TypedDict):
    """The mute of an incident. Without `until`, its level was declared normal."""

    until: float | None
    by: str
    reason: str


class ConsoleIncident(PlacedSymptom):
    """One thing that has gone wrong. Its `node` is the root."""

    id: str
    cause: str
    severity: str
    tone: IncidentTone
    limit: str | None
    """The name of the limit that comes near."""
    began: float
    ended: float | None
    effects: list[PlacedSymptom]
    after: ConfigEdit | None
    """The edit before it, with which `sentence` ends."""
    muted: MuteNote | None
    runbook: str


class NodeWithHang(TypedDict):
    """A node with a call that hangs."""

    node: str
    has_error_edge: bool
    """Without one, its calls cannot be set aside."""
    is_in_threads: bool


class ServerUser(TypedDict):
    """A source or sink of a graph that uses a server."""

    server: str | None
    reachable: bool | None
    guarantee: str
    """The weakest on the paths to it."""
    why: str
    """Why that is not "effectively once"."""


class WaitingBarrier(TypedDict):
    """A barrier that takes long."""

    node: str
    seconds: int
    text: str
    drops: bool
    """Whether it is that of a drain whose time will be up first."""


class ToDrain(TypedDict):
    """What a drain would wait for."""

    node: str
    items: int
    seconds: int
    enough: float
    """A time limit that is enough for it."""


class OptionalCounter(TypedDict):
    """A counter that only some nodes have."""

    node: str
    field: str
    count: int
    text: str


Kept = TypedDict("Kept", {"last": int | None, "from": int | None, "problem": str | None})
"""The ids of the last checkpoint and of the one from which the run has resumed."""


class ClusterPart(TypedDict):
    """A process or server of a cluster."""

    role: str
    name: str
    url: str | None
    links: Mapping[str, bool | None] | None
    """Of a process: whether it reaches each server, if that is known. A server has no links."""
    problem: str | None


class ClusterHeader(TypedDict):
    """What the tab Shards shows above its table."""

    text: str
    troubles: list[str]
    standby: bool
    parts: list[ClusterPart]


class LossLine(TypedDict):
    """A line in the account of losses. Its numbers are in the frames."""

    cause: str
    place: str
    advice: str


class DrainInProgress(TypedDict):
    """A drain that has begun."""

    phase: str


class SummaryFacts(TypedDict):
    """The part of a summary that each read of a run tells."""

    state: str
    ready: bool
    reasons: list[str]
    reason_nodes: list[str | None]
    """For each reason, the node that it is about."""
    causes: list[str]
    stale: int | None
    """For how many seconds the run's process has not answered."""
    bottleneck: str | None
    """The sentence about the bottleneck."""
    slow_edge: str | None
    """The edge on which items wait for the bottleneck."""
    slowest: str | None
    """The bottleneck, if it is a node."""
    slow_why: str | None
    """Why `slowest` is the bottleneck."""
    standstill: Plain[Standstill] | None
    waiting: WaitingBarrier | None
    to_drain: ToDrain | None
    """Set if that takes long."""
    holder: str | None
    """The node that holds the frontier back."""
    split: Plain[HoldingSplit] | None
    in_splits: list[str]
    """The sources that have splits."""
    ends: dict[str, ServerUser]
    behind: dict[str, int]
    """By source: for how many whole seconds its oldest item has waited outside."""
    columns: Mapping[str, str]
    """By node: whether it works on columns, where rows begin, and why."""
    costly_rows: Mapping[str, str]
    """By node at which rows cost much: why they begin there, and what to write instead."""
    counts: list[OptionalCounter]
    """Those that are not 0."""
    disorder: list[str]
    """A sentence for each node with timers that has taken items out of order."""
    incidents: list[ConsoleIncident]
    """The open ones, worst first."""
    hangs: list[NodeWithHang]
    units: dict[str, str]
    """By node: what its state counts, such as "key"."""
    lookups: list[str]
    """The nodes that match their items against a table."""
    logs: dict[str, tuple[float, int | None]]
    """By source: about how many bytes of log its server keeps for it, and the most that it will keep."""
    started: float | None
    kept: Kept | None
    breakpoint: Plain[BreakpointStatus] | None
    ending: Plain[ShownEnding] | None
    shards: ClusterHeader | None
    losses: list[LossLine]
    dropped_earlier: int
    """How many items the results lack from before the run resumed. The frames do not count them."""
    drain: DrainInProgress | None


class RunSummary(SummaryFacts):
    """The facts about a run that change slowly."""

    resumed: float | None
    """The uptime at which the run was last resumed."""
    slots: list[tuple[str, int]]
    """The nodes that await calls or have workers, each with how many items it can work on at once."""
    edited: dict[str, str]
    """By node: which of its code was defined again since the start, and the remedy."""
    failure: Plain[FailureHelp] | None


class RunEvent(TypedDict):
    """An event, which has happened `times` times."""

    at: float
    event: str
    level: str
    message: str
    error: str | None
    node: str | None
    asked: str | None
    """Who has caused it, and why."""
    times: int
    kind: NotRequired[str]
    """Events of one kind are repetitions of each other, and become one entry."""
    change: NotRequired[str]
    """Of a change of the configuration or the code: what has changed."""
    action: NotRequired[str]
    """The word for a repair, such as "reprocess". Other events have none."""


class ConfigInForce(TypedDict):
    """The configuration in force."""

    version: int
    has_file: bool
    """Whether Reload has a file to read."""
    rows: list[tuple[str, str, str]]
    """The name, value and source of each field."""


class Shard(TypedDict):
    """The fields that each shard has."""

    state: str
    worker: str
    epoch: int
    config: int | None
    frontier: float | None
    lag: float | None
    saved: float | None
    heard: float | None


class AdviceOutcome(TypedDict):
    """How far an offer has come. Once it is taken, it has a `verdict`, and later an effect."""

    stage: AdviceStage
    verdict: NotRequired[str]
    figure: NotRequired[str]
    sentence: NotRequired[str]


class AdviceRow(AdviceOutcome):
    """An offer to change the run, or what has come of it."""

    row: int
    cause: str
    node: str
    """The node of the diagnosis."""
    tuning: Mapping[str, Mapping[str, float | None]]
    """By node: the new arguments."""
    label: NotRequired[str]
    """Of an offer: the text of its button. Its price, a risk, and the diagnosis follow."""
    price: NotRequired[str]
    warning: NotRequired[str]
    why: NotRequired[str]
    change: NotRequired[str]
    """Of all other stages: the old and the new value. The lines that keep the change follow."""
    code: NotRequired[str]
    file: NotRequired[str]


@dataclass(frozen=True)
class ShownEnd:
    """The end of a run as consoles and reports show it."""

    word: str
    """Such as "Failed", "Killed" or "Drained"."""
    tone: str
    """Chooses the colour: "ok", "ended", "paused", "short" (something was left undone or dropped), "failed", "lost"."""
    outcome: str
    """How it ended, in words that continue a sentence which begins with "the run"."""
    is_bad: bool
    number: int | None
    """The run's number in the record, if there is a record."""
    started_at: float | None
    at: float
    """When it ended or was last heard of."""
    uptime: float
    has_ending: bool
    """Whether the run itself has reported its end, and did not just fall silent."""
    traceback: str | None


class NodeRefusal(RefusalStatus):
    """The items that `node` refused with one kind of error."""

    node: str


@dataclass(frozen=True)
class EarlierRun(ShownEnd):
    """A run before the latest."""

    events: list[RunEvent]
    refusals: list[Plain[NodeRefusal]]
    checkpoints: list[Plain[CheckpointRecord]]
    added: list[str]
    """The nodes that the graph has gained since."""
    removed: list[str]


class RunOnTimeline(TypedDict):
    """A run of the last week."""

    number: int
    started_at: float | None
    at: float | None
    """When it ended, if it has."""
    outcome: str
    """Words that follow "the run"."""
    is_bad: bool


class TimelineAnswer(TypedDict):
    """The answer to "timeline"."""

    points: dict[str, list[float]]
    """For each field of `Point` in recording/points.py, its values."""
    edits: list[RunEvent]
    runs: list[RunOnTimeline]


class Visit(TypedDict):
    """The answer to "moment". Its frames are those up to that moment."""

    summary: RunSummary
    events: list[RunEvent]
    refusals: list[Plain[NodeRefusal]]
    checkpoints: list[Plain[CheckpointRecord]]


class News(TypedDict, total=False):
    """Whatever has changed."""

    summary: RunSummary
    events: list[RunEvent]
    """Those that are new, newest first."""
    checkpoints: list[Plain[CheckpointRecord]]
    """Those that are new, newest first."""
    incidents: list[ConsoleIncident]
    """Of a beat: they replace those of the summary."""
    ended_incidents: list[ConsoleIncident]
    """Those of the last week, newest first."""
    advice: Sequence[AdviceRow]
    config: ConfigInForce | None
    shards: Mapping[str, Mapping[str, object] | None]
    """By number: those fields of a shard that have changed, or nothing if it is gone."""


class FrameChange(TypedDict, total=False):
    """What changed with a frame of the history."""

    summary: Mapping[str, object]
    """Those fields of the summary that have changed."""
    events: list[RunEvent]
    run: int
    """Set where a further run begins."""


class Present(News, total=False):
    """All that a new page needs."""

    can_mute: bool
    past: dict[str, FrameChange]
    """By the index of a frame."""
    edition: int
    """It rises when the past becomes known and at each restart. The following fields come with it."""
    shape: RunShape
    earlier: list[Plain[EarlierRun]]
    left_out: int
    recorded: Plain[ShownEnd] | None
    """Set if this is a record, in which nothing changes."""


class FeedMessage(News, total=False):
    """A message from the feed: a frame, a beat, or the present."""

    frame: Literal[True]
    beat: Literal[True]
    present: Present
