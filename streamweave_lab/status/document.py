"""Status: the state of a run at one moment, as one document. Everything that shows or measures a run reads it.

`run.status()` returns it, and `GET /status` sends it as JSON. The fields are a public format that older and newer
releases read too. Start at the class `Status`; the classes above it are its parts, and `text/` prints it.

A run executes a graph of nodes (sources, steps and sinks), whose ports are joined by edges. The fields use these terms:

- Event time is the timestamp in an item. A source's watermark promises that no earlier item will follow. A node's
  frontier is the earliest watermark of its inputs.
- A split is a part of a source with its own watermark, such as a file or a partition.
- A barrier is a marker that travels with the items, and carries a checkpoint, a new configuration or a suspend. An
  epoch is the time between two barriers.
- A drain finishes all items and ends the run. A suspend saves a checkpoint and ends the run.
- A shard is one of several parallel copies of the graph. A slot is room for one concurrent call in a node.
- "Of a source: …" means that only such nodes have the field. For the others it is None or empty.
- `redact` is the graph's setting for how much of an item may be shown.
"""

from __future__ import annotations

from typing import Any, Literal, Self, TypeVar

from pydantic import BaseModel, ConfigDict, computed_field

from streamweave_lab.graph.split_facts import SplitState
from streamweave_lab.helpers.showing import how_many, printable, raised_where
from streamweave_lab.status.condition import ReasonCause
from streamweave_lab.status.full_slots import FullSlots
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.lateness.figures import LateFigures
from streamweave_lab.status.losses import Loss, losses_of_node, summed
from streamweave_lab.status.outside import Delivery, ServerStatus, SplitLag
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.signals.durations import Durations
from streamweave_lab.status.signals.figures import CheckpointRecord, Finding, KeySample, Limit, ProcessStatus
from streamweave_lab.status.signals.rule_counts import RuleStatus
from streamweave_lab.status.text.summary import text_of

STATUS_VERSION = 1
MAX_EVENTS = 200
"""A Status has only this many events, the newest first."""
ROUTINE_EVENTS = {"checkpoint.committed": 1, "node.item_refused": 10, "node.item_skipped": 10}
"""Events that may come every second, and how many of them a Status has for each node. More would push out others."""

T = TypeVar("T")

RunState = Literal["created", "starting", "running", "paused", "draining", "suspending", "stopped", "failed"]
ShardState = Literal[RunState, "missing"]
"""The state of the run of a shard, or "missing" if no worker answers for it."""
NodeState = Literal["idle", "busy", "blocked", "ended", "failed"]
EndCause = Literal["finished", "suspended", "stopped", "not_suspended", "not_begun"]
"""Why a run stopped: its sources ended, it was suspended, it was stopped, its suspend took too long, or it was replaced
before it had begun."""


class _Document(BaseModel):
    model_config = ConfigDict(frozen=True, defer_build=True)

    @classmethod
    def of(cls, **values: Any) -> Self:
        """Return a document of these values without checking them. Kept for programs written for the first version."""
        return cls.model_construct(**values)


class RefusedItem(_Document):
    """An item that a node refused, and its error, as far as the graph's `redact` allows."""

    at: float
    """Wall time in seconds."""
    item: str
    error: str


class RefusalStatus(_Document):
    """The items that a node refused with one kind of error: the same class, from the same line."""

    kind: str
    """The class, such as "ValueError"; "other errors" for all that came after a node's first ten kinds."""
    place: str
    """The user's line that led to it, such as "flights.py:12"; empty if that is not known."""
    count: int
    traceback: str | None = None
    """The traceback of the first of these items."""
    examples: tuple[RefusedItem, ...] = ()
    """At most five, newest first."""

    def __str__(self) -> str:
        example = f", such as {self.examples[0].error}" if self.examples else ""
        return printable(f"{how_many(self.count, 'item')}: {self.kind}{raised_where(self.place)}{example}")


class SplitStatus(_Document):
    """One split of a source, such as a file of a folder or a partition of a topic."""

    name: str
    state: SplitState
    """One of these:

    - "reading": its items are being sent.
    - "ahead": its items wait for splits that are behind in event time.
    - "unopened": its turn has not come.
    - "new": it has just appeared, and event time waits for other splits of its period.
    - "quiet": it has had no item for 2 s, and event time still waits for it.
    - "idle": it has had no item for so long that event time no longer waits for it.
    - "ended": all its items were sent.
    """
    items: int
    """Items it has sent."""
    watermark: float | None = None
    """It promises no item before this event time; None without event times, or while it can promise nothing."""
    backlog: int | None = None
    """Items it knows to be waiting outside the graph."""
    backlog_seconds: float | None = None
    """For how long the oldest of them has waited; 0 if none waits."""


class SplitsStatus(_Document):
    """The splits of one source."""

    counts: dict[SplitState, int]
    """How many splits are in each state. States without a split are left out."""
    listed: tuple[SplitStatus, ...] = ()
    """At most 20: first the holder, then those that lag or matter most. Empty in the nodes of `Status.shards`."""
    holder: SplitStatus | None = None
    """The split that holds the event time of the source back."""
    idle_after: float | None = None
    """After at most how many seconds without an item a split is idle; None: never."""
    is_away: bool = False
    """Whether the system that has the splits cannot be reached. Meanwhile none becomes idle."""
    lags: tuple[SplitLag, ...] = ()
    """Of all unfinished splits that know their lag, by name. Those beyond 1,000 are combined as "(others)". Empty after
    the end, and in the nodes of `Status.shards`."""


class NodeStatus(_Document):
    """One node. Items and seconds are counted from the start of the run; event times are in seconds."""

    name: str
    kind: str
    role: Literal["source", "step", "sink"]
    state: NodeState
    items_in: dict[str, int]
    """Items received, by input port."""
    items_out: dict[str, int]
    """Items sent, by output port."""
    errors: int = 0
    late: int = 0
    """Items that arrived behind the frontier, whether or not the port `late` is connected."""
    dropped: int = 0
    """Items that were dropped in this node, for all causes."""
    held: int = 0
    """Items that the node has received and not yet passed on: open windows, work in flight, output waiting for room."""
    restarts: int = 0
    busy_seconds: float = 0.0
    """Seconds in which it had items to process and room for its output."""
    blocked_seconds: float = 0.0
    idle_seconds: float = 0.0
    run_seconds: float = 0.0
    """Seconds in which the node itself was working: its turns on the loop, and the time in which its `slots` had items,
    by the share of them that was in use. Use this to judge how busy a node is."""
    frontier: float | None = None
    newest: float | None = None
    """The newest event time seen."""
    position: int | None = None
    """Of a source: items it has sent so far."""
    backlog: int | None = None
    """Of a source: items it knows to be waiting outside the graph; of followed files, an estimate."""
    total: int | None = None
    """Of a source: how many items there are in total."""
    workers_lost: int | None = None
    """Of a Map with worker processes: how many of them died and were replaced."""
    partly_late: int | None = None
    """Of a window or join: items that it used, but that came too late for some results. They are not in `late`."""
    unmatched: int | None = None
    """Of a Lookup: items for which its table had no row, also before a resume."""
    out_of_order: int | None = None
    """Of a KeyedStep: items that it took after a later one of their key. `in_order=True` would sort them."""
    ignored_older: int | None = None
    """With `newest="event_time"`: items that changed nothing in this run, because their key had a later time."""
    failed_attempts: int | None = None
    """Of a Call or Retry: calls that failed, whether or not they were tried again."""
    reused_results: int | None = None
    """Of a Call: items that needed no call, because an earlier run had kept their results."""
    repeated_calls: int | None = None
    """Of a Call: items that were called again after a resume, because their results could not be stored."""
    guarantee: str | None = None
    """Of a sink: how often an item takes effect if a run resumes from a checkpoint, such as "effectively once".
    It is "at most once" or "best effort" if the sink's supervision may drop items."""
    quiet_seconds: float | None = None
    """Of a running source: seconds since its last item, or since the start of the run."""
    quiet_limit: float | None = None
    """Of a running source: how many `quiet_seconds` are acceptable at this moment; None if it may always be quiet."""
    resting_seconds: float | None = None
    """Of a node that has failed and will be restarted: seconds until then."""
    oldest_seconds: float | None = None
    """Of a node that awaits its function or has workers: the age of the oldest call that has not returned."""
    advice: str | None = None
    """Of a node that can use only one of several shards: how to make it faster."""
    refusals: tuple[RefusalStatus, ...] = ()
    """Its `errors` by kind, the most frequent first. Empty in the nodes of `Status.shards`."""
    detected_format: dict[str, str] | None = None
    """Of a source of files: how it reads the current one, such as its encoding and delimiter."""
    dropped_by: dict[str, int] = {}
    """Its `dropped` by the causes that `Loss` lists."""
    unfinished: int = 0
    """Items that it has received and not finished with, such as calls in progress. Open windows do not count."""
    expected: int | None = None
    """Of a source: its `total`, or an estimate from the size of its files; at its end, how many items it had."""
    slots: int | None = None
    """Of a node that awaits its function or has workers: how many items it can work on at once."""
    slots_used: int | None = None
    """How many of them are in use now."""
    load: float | None = None
    """The share of its slots, or else of the event loop's time, that it has used in the last two seconds: 0 to 1.
    On several shards it is the highest share of one shard's slots, or of one worker's loop."""
    occupied: float | None = None
    """The share of the last two seconds in which it was busy or blocked."""
    seconds_each: float | None = None
    """How long it has lately needed for an item, with all its slots in use; None before its first item."""
    owed: int = 0
    """Items that it would send if its input ended now, such as the results of open windows."""
    splits: SplitsStatus | None = None
    """Of a source that reads several files or partitions, each at its own pace."""
    on_columns: bool = False
    """Whether it works on columns instead of single items."""
    columns_note: str | None = None
    """Of a table's source and the nodes after it: where rows begin, and why."""
    columns_advice: str | None = None
    """Of a node at which so many rows begin that it costs much: why, and what to write instead."""
    backlog_seconds: float | None = None
    """Of a source in splits: for how long the oldest item of its `backlog` has waited; 0 if none waits."""
    backlog_growth: float | None = None
    """Of a source: by how many items a second its `backlog` has grown in about the last ten seconds."""
    catches_up_in: float | None = None
    """Of a source whose `backlog` shrinks: the seconds until it is gone at that pace."""
    server: ServerStatus | None = None
    """Of a source or sink of messages."""
    delivery: Delivery | None = None
    """Of a source or sink: the weakest guarantee on the paths to it. None in the nodes of `Status.shards`."""
    lateness: LateFigures | None = None
    """Of a node that can find items late: how late they came. None in the nodes of `Status.shards`."""
    edited: str = ""
    """A sentence if a function or class that it uses was defined again with other code, as in a notebook's cell."""
    hangs_after: float | None = None
    """At which `oldest_seconds` a call counts as hanging: 30, or more if slow calls are usual or it has a timeout."""
    full_slots: FullSlots | None = None
    """Of a node that awaits: how its calls have gone since its slots became full; None while they have room."""
    still_seconds: float | None = None
    """Of a source whose event time waits for a quiet split: for how long it has not advanced."""
    stands_for: float | None = None
    """Of a source whose lag was raised: the seconds of event time until its watermark moves again."""
    supervision: str | None = None
    """Its policy in the graph's `supervise`, such as "restart"; None if its failure fails the run."""
    traits: tuple[str, ...] = ()
    """The node's declared traits: "filters", "makes windows", "replays", "has timers", "has keys", "holds by clock",
    "has changes", "checks rules" or "paced", which is a Call with a Rate."""
    limited_by: str | None = None
    """Of a Call: why it makes no more calls, if that is not its slots, such as "its rate of 300/min is the limit"."""
    call_duration: Durations | None = None
    """Of a step or sink: how long a call of its work takes. On the event loop, a turn's time for each of its items."""
    latency: Durations | None = None
    """Of a sink: from when an item was read, or put into a Queue, until it was written. A result of a window, join or
    timer counts from the reading of what released it. Between hosts it is only as exact as their clocks agree."""
    held_seconds: float | None = None
    """How long ago the oldest item was read that waits before it, or on which it works; None if less than a second.
    The 99th percentile of the `latency` of a sink is at least the highest of these on the way to it."""
    recent_stay: float | None = None
    """The mean seconds of latency that items have spent in it, in the last minute."""
    state_keys: int | None = None
    """Of a node with state: how many keys or entries it has."""
    state_unit: str | None = None
    """The unit of `state_keys`, in the singular, such as "key" or "row"."""
    state_bytes: int | None = None
    """The memory that they take, estimated from a sample."""
    keeps_for_ever: str | None = None
    """Of a node that never forgets an entry by itself: the remedy, such as "give it expire_after="."""
    state_growth: float | None = None
    """By how many bytes an hour its state grows; None unless it has grown steadily."""
    data_age: float | None = None
    """The time of day minus its frontier: how old its newest complete results are. Never negative."""
    age_growth: float | None = None
    """By how many seconds a second `data_age` grows; None unless it has grown steadily."""
    max_age: float | None = None
    """The `data_age` that the graph declares acceptable."""
    judged: int | None = None
    """Of a Filter, Deduplicate, Lookup or join: the items on which it has decided."""
    passed: int | None = None
    """Those of them that it has passed on or matched."""
    recent_yield: float | None = None
    """`passed` divided by `judged`, counting only recent items: 0 to 1."""
    rules: tuple[RuleStatus, ...] | None = None
    """Of an Expect: the counts and examples of each rule. None in the nodes of `Status.shards`."""
    recent_shares: dict[str, float] | None = None
    """Of a running Expect: by rule, the share of the recent items for which it held."""
    retained_log_bytes: int | None = None
    """Of a source that follows a database's log: how much of the log the server keeps for it."""
    retained_log_limit_bytes: int | None = None
    """Beyond this, the server discards the log, and the source cannot go on. None if the server has no limit."""
    is_copying: bool | None = None
    """Of such a source: whether it still copies the rows that were there before."""
    inserts: int | None = None
    """Of a node that sends changes, or else takes them: how many of these have inserted a row."""
    updates: int | None = None
    deletions: int | None = None
    part: tuple[str, ...] = ()
    """The name of each `sw.Part` that it belongs to, the outermost first."""
    key_sample: KeySample | None = None
    """Of a node with keys: how its items are spread over them. None in a deterministic run, and if the key is a
    function that is not known to change nothing, because a sample calls it once more."""

    @property
    def is_away(self) -> bool:
        """Whether it has a server that it cannot reach."""
        return self.server is not None and self.server.is_reachable is False

    @property
    def sent(self) -> int:
        """Items sent by all ports except `error` and `late`."""
        return sum(count for port, count in self.items_out.items() if port not in ("error", "late"))

    def why_refused(self) -> str:
        """Return a line for each kind of error with which the node has refused items."""
        return "\n".join(map(str, self.refusals))


class EdgeStatus(_Document):
    """One edge. All numbers are items, except where the name says seconds."""

    source: str
    """The output port, as "parse.out"."""
    target: str
    """The input port, as "delays.in"."""
    queued: int
    capacity: int
    peak: int
    sent: int
    received: int
    dropped: int = 0
    blocked_seconds: float = 0.0
    """How long it was `blocked`, including the current wait."""
    blocked: bool = False
    """Whether the sender waits for room now, or a source waits because the receiver has enough work on its way."""
    frontier: float | None = None
    waited: float | None = None
    """The share of the last two seconds in which it was blocked."""
    wait_seconds: float = 0.0
    """How long the `received` items have waited on it, all together."""
    recent_wait: float | None = None
    """The mean wait of those of the last minute, in seconds; None if there were none."""

    @property
    def name(self) -> str:
        """Such as "parse.out -> delays.in"."""
        return f"{self.source} -> {self.target}"

    @property
    def sender(self) -> str:
        """The node of `source`."""
        return self.source.rpartition(".")[0]

    @property
    def receiver(self) -> str:
        """The node of `target`."""
        return self.target.rpartition(".")[0]


class ConfigStatus(_Document):
    """The active configuration. Secrets appear as `**********`."""

    version: int
    schema_version: int
    epoch: int
    """The epoch from which on it applies to the whole graph."""
    sha256: str
    values: dict[str, Any]
    sources: dict[str, str]
    """Where each value comes from: "default", "file flights.toml", "environment STREAMWEAVE_…", "runtime"."""
    live: tuple[str, ...] = ()
    """The dotted names of the settings that can be changed during the run."""
    has_file: bool | None = None
    """Whether it was loaded from a file, which a reload reads again. None if an older release does not say."""
    reloads: dict[str, int]
    """How many changes were `applied`, `rejected`, `rolled_back`."""
    last_reload_successful: bool | None = None
    last_reload_at: float | None = None
    """Wall time of the last successful reload."""


class EventStatus(_Document):
    """Something that happened, newest first in the Status. `at` is wall time in seconds."""

    at: float
    event: str
    """A name in snake.case, such as "node.failed"."""
    level: Literal["info", "warning", "error"]
    message: str
    """For people. Programs decide by the other fields, because the wording may change."""
    cause: EndCause | None = None
    """Of "run.stopped": why the run stopped."""
    node: str | None = None
    port: str | None = None
    item: str | None = None
    """Of a failure: the item, as far as the graph's `redact` allows."""
    error: str | None = None
    """The part of `message` that quotes an error; None if it quotes none."""
    suppressed: int | None = None
    """How many events of this kind were left out since the one before; None if there were none."""
    traceback: str | None = None
    """Of a failure: where it was raised."""
    by: str | None = None
    """Who caused the event, such as "button", "http" or "signal SIGHUP"; None if nobody did."""
    why: str | None = None
    """The reason that person gave; None if there was none."""
    request_id: str | None = None
    """The id of the request that caused the event."""
    dropped: dict[str, int] | None = None
    """Of the end of a run that dropped items: how many, by edge, and by node for items held in nodes."""
    code: str | None = None
    """Which case of this event it is. Of a failure: its `ProblemCode`."""
    subject: str | None = None
    """The worker that has joined or gone, the node that blocked the loop, or the changes to the configuration."""
    seconds: float | None = None
    """Of "loop.stalled": for how long the loop was blocked."""


class LoopStatus(_Document):
    """The event loop that the run uses."""

    lag_seconds: float = 0.0
    """How late the loop's last heartbeat was."""
    stalled_seconds: float = 0.0
    """How long the loop has not answered; 0 if it answers."""
    longest_stall_seconds: float = 0.0
    blocked_by: str | None = None
    """What blocked the loop during its last stall: a node, "a cell", or too little processor time."""
    blocked_in: str | None = None
    """During a stall: the user's line that it has stood at longest, such as "shop.py, line 12, in price"."""
    blocking_node: str | None = None
    """The node in `blocked_by`, if a single node is to blame."""


class CheckpointStatus(_Document):
    """The checkpoints of a run that has a store."""

    every: float | None
    """Seconds between two checkpoints; None if they are only written on demand, on suspend and at the end."""
    committed: int
    failed: int
    last_id: int | None
    """The newest checkpoint that this run has written."""
    last_at: float | None
    """When that was, as wall time in seconds. An idle shard renews it, because its checkpoint is still up to date."""
    problem: str | None
    """Why the last checkpoint could not be written; None if it was written."""
    resumed_from: int | None
    """The checkpoint from which this run was resumed."""
    positions: dict[str, int] = {}
    """By source: how many of its items are in the newest checkpoint, or else in the one the run was resumed from."""
    problem_code: str | None = None
    """For programs: the `ProblemCode` of `problem`."""
    history: tuple[CheckpointRecord, ...] = ()
    """The last 20, newest first. On shards it also has the last committed one of each shard, however old."""


class WorkAhead(_Document):
    """The node that has most work before a barrier."""

    node: str
    items: int
    """About how many items it has to finish first, including those that nodes before it will still send."""
    seconds: float
    """About how long that takes at its recent speed. If a call hangs, this grows with the wait."""


class Standstill(_Document):
    """A source whose event time does not advance."""

    source: str
    cause: Literal["silent source", "time in the future", "same time", "old items"]
    """It sends nothing; its items are late after one from the future; they all have the same event time; or they have
    gone back in time, and are late."""
    sentence: str
    split: str | None = None
    """Of a "silent source" of which only some splits are silent: the one that holds event time back."""


class HoldingSplit(_Document):
    """The split that is furthest behind in event time, of the source that is furthest behind."""

    source: str
    split: str
    state: SplitState
    sentence: str
    """Why it holds event time back, and the remedy if there is one."""


class AwaitedStatus(_Document):
    """A barrier on its way through the graph."""

    purpose: Literal["checkpoint", "configuration", "suspend"]
    """What the barrier is for."""
    seconds: float
    """Time since it was sent."""
    nodes: tuple[str, ...]
    """The nodes it has not reached yet. If there are none, the checkpoint is being written."""
    ahead: WorkAhead | None = None
    """Where it waits longest; None if no items are before it."""


class DrainStatus(_Document):
    """The progress of a drain, and at its end the result."""

    phase: str
    complete: bool
    seconds: float
    dropped: dict[str, int]
    held_by: tuple[str, ...] = ()
    """The nodes that had not finished when the time was up."""
    timeout: float | None = None
    """After how many `seconds` the drain stops the run and drops what is left. `Status.to_drain` has what is left."""


class ProgressStatus(_Document):
    """How much of its input a run has finished with, in items of its sources."""

    done: int
    """Items that have passed the whole graph, also before a resume. Those that are only read do not count.
    With several branches, the slowest counts."""
    total: int | None = None
    """None if a source cannot tell, as with pipes, followed files and generators. For local files it is estimated."""
    estimated: bool = False
    """Whether `total` is estimated from the size of files."""
    rate: float | None = None
    """Items done a second: recently, or on average if the run has ended."""
    seconds_left: float | None = None
    """None unless the run is running, has a total, and advances. It assumes that the remaining items take as long as
    those of the last 10 to 60 seconds."""


class PauseStatus(_Document):
    """What the pause has cost so far."""

    seconds: float
    grown: dict[str, int]
    """By source: how many items its backlog has grown since the pause began. Only sources that know their backlog."""
    held: tuple[str, ...] = ()
    """Sources that hold items which they cannot send."""


class BreakpointStatus(_Document):
    """The breakpoint from `run.pause(when=…, at=…)`."""

    at: str
    """A port or an edge."""
    when: str
    """The condition, for people."""
    hits: int = 0
    item: str | None = None
    """The item at which the run is paused, as `redact` shows it; None if there is none."""
    edges: tuple[str, ...] = ()
    """The edges on which that item waits."""
    problem: str | None = None
    """Why the condition may miss items, such as a misspelt field."""

    @property
    def headline(self) -> str:
        """The place and the condition, without the item."""
        state = "a breakpoint is set" if self.item is None else "the run is paused by the breakpoint"
        return f"{state} at {self.at}, for {self.when}"

    @property
    def sentence(self) -> str:
        """The headline, with the item and the problem."""
        return "; ".join(filter(None, (self.headline, self.item and f"the item is {self.item}", self.problem)))


class ShardStatus(_Document):
    """One shard of a graph that runs on several workers. A shard is a run of its own, with a part of the items."""

    shard: int
    """Its number, from 0."""
    state: ShardState
    worker: str
    """The process that runs it, as "host:process id"; the last one if it is missing."""
    epoch: int
    """How often a worker has taken it over. Only the newest can save anything."""
    config_version: int | None = None
    frontier: float | None = None
    lag: float | None = None
    """Newest event time that this shard has seen minus its frontier, in seconds."""
    committed_at: float | None = None
    """When its newest checkpoint was written, as wall time in seconds."""
    heard_at: float | None = None
    """When its worker last answered, as wall time in seconds."""
    nodes: tuple[NodeStatus, ...] = ()
    """Its part of the nodes of the graph."""
    problem: str | None = None
    """Of a missing shard: why it waits before it starts again."""
    problem_code: str | None = None
    """For programs: the `ProblemCode` of `problem`."""


class HeavyKey(_Document):
    """A key that many items of a node have."""

    key: str | None
    """The beginning of its `repr`; None if the graph has its own `redact`."""
    share: float
    """Of all recent items of the node, from 0 to 1."""


class HotShard(_Document):
    """A shard that gets far more of a node's recent items than its share. The figures come from a sample."""

    node: str
    shard: int
    shards: int
    """How many shards the node has."""
    share: float
    """From 0 to 1."""
    keys: tuple[HeavyKey, ...] = ()
    """The heaviest keys of this shard, heaviest first."""
    few_keys: int | None = None
    """How many keys the sample has, if the cause is that they are few."""
    undivided_type: str | None = None
    """The type of the keys, if the cause is that such keys all meet on one shard."""


class PartStatus(_Document):
    """One process or server of a cluster. Processes have a link to the store and one to the scheduler, and no other."""

    role: Literal["coordinator", "standby", "scheduler", "store", "worker"]
    name: str
    """Of a process "host:process id", and of a server its address."""
    url: str | None = None
    """Where a coordinator or standby serves the run."""
    reaches_store: bool | None = None
    """Of a process: whether it gets through to the store. None if the reporting process cannot know that."""
    reaches_scheduler: bool | None = None
    """Likewise. A process that is dead, frozen or wholly cut off reaches neither."""


class ClusterStatus(_Document):
    """How many shards of a graph are healthy: they run, or have ended well."""

    total: int
    """The shards that have something to do."""
    healthy_count: int
    all_healthy: bool
    quorum_required: int
    """More than half of the shards."""
    quorum_healthy: bool
    workers: tuple[str, ...]
    """The worker processes that are there, as "host:process id"."""
    workers_lost: int = 0
    """How many workers have died or left since the start."""
    config_skew: bool = False
    """Whether shards have different versions of the configuration."""
    role: Literal["coordinator", "standby"] = "coordinator"
    """That of the reporting process. A standby is "starting", and knows no shards and workers."""
    term: int = 0
    """Rises whenever a process takes the lease in PostgreSQL; 0 on a standby, and with other stores."""
    parts: tuple[PartStatus, ...] = ()
    """The reporting process comes first. One that has fallen silent stays until another has replaced it."""


class Status(_Document):
    """The state of a run at one moment. Immutable; `model_dump_json()` gives it as JSON.

    `print(run.status())` shows it as a few lines of text, without clocks and rates.
    """

    status_version: int = STATUS_VERSION
    graph: str
    state: RunState
    ready: bool
    reasons: tuple[str, ...]
    """Why the run is not ready, in sentences for people; empty when it is ready."""
    causes: tuple[ReasonCause, ...] = ()
    """For programs: one word for each of `reasons`, in the same order."""
    reason_facts: tuple[dict[str, str], ...] = ()
    """Likewise its "node", the "code" of its error, and the "item_clause" that it ends with, where it has them."""
    host: str
    """How the run is hosted: "loop", "thread" or "virtual"."""
    taken_at: float
    """When the document was made, as wall time in seconds."""
    started_at: float | None = None
    ended_at: float | None = None
    uptime: float = 0.0
    frontier: float | None = None
    """Event time, in seconds, up to which all sinks have everything; None if there is none yet."""
    frontier_held_by: str | None = None
    """The node that holds the frontier back."""
    lag: float | None = None
    """Newest event time seen minus frontier, in seconds."""
    bottleneck: str | None = None
    """The node that slows the graph down, in one sentence; None if all nodes keep up with their input."""
    bottleneck_edge: str | None = None
    """The edge on which items wait for that node, such as "parse.out -> delays.in"; None if it is a source."""
    bottleneck_node: str | None = None
    """The name of the node in `bottleneck`. It is judged from the last two seconds, by the first rule that fits:

    1. The nodes used three quarters of the event loop's time, and one of them always had work: it is the node with the
       largest `load`, which may be a source.
    2. A node used 90 % of its `slots`: it is that node.
    3. Senders waited for a node most of the time: it is the busiest of that node and those after it. If none is busy,
       it is that node, which may be waiting to restart after a failure.
    4. An async source that has a `total` or `backlog` brought too little: it is that source. Without these, the run
       cannot tell a slow source from one that has no items.

    Otherwise it is None, because all nodes keep up with their input. It is also None if the exchange between shards
    takes a third of the time, and more than any node. Then `bottleneck_edge` is itself the limit.

    A node on the event loop is not named while the process gets too little processor time, or if it takes less than a
    tenth of the loop's time. Then `bottleneck` names the event loop, and there is no `bottleneck_edge`.
    """
    bottleneck_why: str | None = None
    """The end of the sentence in `bottleneck`, which gives the reason."""
    config: ConfigStatus | None = None
    nodes: tuple[NodeStatus, ...]
    """In topological order, sources first."""
    edges: tuple[EdgeStatus, ...]
    events: tuple[EventStatus, ...] = ()
    loop: LoopStatus = LoopStatus()
    drain: DrainStatus | None = None
    checkpoint: CheckpointStatus | None = None
    pause: PauseStatus | None = None
    """None unless the run is paused."""
    epoch: int = 0
    awaited: AwaitedStatus | None = None
    """None unless a checkpoint or a change of configuration is under way."""
    shards: tuple[ShardStatus, ...] = ()
    """Of a run on several workers: its shards. The other numbers of this document are then sums over all of them."""
    cluster: ClusterStatus | None = None
    """Of a run on several workers: whether enough of its shards are healthy."""
    stale_seconds: float | None = None
    """Of a run in another process that does not answer: seconds since the last answer, from which the rest of this
    document is, except `ready`, `reasons` and `causes`. None if the process answers."""
    progress: ProgressStatus | None = None
    """None in the Status of an older release."""
    standstill: Standstill | None = None
    """None unless a source keeps event time from advancing. Its `cause` is one of these:

    - "silent source": it holds the frontier, and has sent nothing for 2 s and for three of its usual gaps. With a
      `split`, this holds only for the split that is furthest behind. In an outage, it has splits and cannot reach their
      system, so that event time has stood still for 2 s.
    - "time in the future": it sent items that are ahead of the clock, or a few that are far ahead of the others, and so
      the others are late.
    - "old items": it has sent only late items for 1.5 s, as when a producer sends them again.
    - "same time": it holds the frontier, and has sent only items of one event time for 1.5 s.
    """
    to_drain: WorkAhead | None = None
    """What a drain has to wait for, whether it is under way or would begin now; None if nothing is in flight."""
    frontier_split: HoldingSplit | None = None
    """The split that the frontier cannot pass; None unless the source that is furthest behind has splits."""
    hot_shards: tuple[HotShard, ...] = ()
    """Of a run on several shards: at most one for each node with a key."""
    previous_run: RunEnd | None = None
    """How the run before it in the same store ended; None if there is no record of one."""
    tunable: dict[str, dict[str, int | float | None]] = {}
    """By node: the arguments that `run.tune` can change, with their present values. Durations are in seconds, and an
    infinite one is None. On workers they hold for each shard."""
    with_old_code: tuple[str, ...] = ()
    """The `edited` nodes that still run the code from before the edit."""
    earlier_losses: tuple[Loss, ...] = ()
    """The part of `losses` that came with the state from which the run has resumed, and that no counter has."""
    readiness_changed_at: float | None = None
    """Since when `ready` has had its value, as wall time. A change is noticed when a Status is made, which happens
    every few seconds in a run that is served or recorded. None in the Status of an older release."""
    processes: tuple[ProcessStatus, ...] = ()
    """The process of the run, and then those of its workers. Empty in virtual time."""
    limits: tuple[Limit, ...] = ()
    """Those of the nodes, the memory and the store's disk. On workers, each is that of the fullest shard or process."""
    findings: tuple[Finding, ...] = ()
    """The most urgent first."""
    breakpoint: BreakpointStatus | None = None
    incidents: tuple[IncidentStatus, ...] = ()
    """The open incidents, worst first: trouble, then changes, then the muted ones."""

    def __str__(self) -> str:
        return text_of(self)

    __repr__ = __str__

    @computed_field  # type: ignore[prop-decorator]  # mypy does not support decorators on a property
    @property
    def losses(self) -> tuple[Loss, ...]:
        """Everything that the results lack, by place and cause, also from before a resume; empty if nothing is lost."""
        return summed((*self.own_losses, *self.earlier_losses))

    @property
    def own_losses(self) -> tuple[Loss, ...]:
        """The part of `losses` that the counters of nodes and edges have. On workers, these go on after a resume."""
        in_nodes = (
            loss
            for node in self.nodes
            for loss in losses_of_node(node.name, node.dropped, node.dropped_by, node.lateness)
        )
        on_edges = (Loss(edge.name, "end", edge.dropped) for edge in self.edges if edge.dropped)
        return (*in_nodes, *on_edges)

    def node(self, name: str) -> NodeStatus:
        """Return the node named `name`. Raises: KeyError."""
        return _look_up(name, {node.name: node for node in self.nodes})

    def edge(self, source: str, target: str) -> EdgeStatus:
        """Return the edge between two ports, such as ("parse.out", "delays.in"). Raises: KeyError."""
        return _look_up(f"{source} -> {target}", {edge.name: edge for edge in self.edges})


def item_count(node: NodeStatus) -> int:
    """Return how many items a node has received, or a source has sent."""
    return sum((node.items_out if node.role == "source" else node.items_in).values())


def _look_up(name: str, by_name: dict[str, T]) -> T:
    if name not in by_name:
        raise KeyError(f"there is no {name!r}; there is {', '.join(by_name)}")
    return by_name[name]
