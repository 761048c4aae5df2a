"""The coordinator's knowledge of each shard, and the health of the cluster that follows from it.

A *shard* is a copy of the graph that handles some of the keys, and *commits* when it saves a checkpoint. Workers
describe their shards in their answers to heartbeats, and `Roster.take` notes each answer. A shard's *epoch* rises
whenever a worker takes it over, so an answer with a lower epoch comes from an old copy and is ignored. A shard for
which nobody answers in time is *missing*. The roster adds an event for each such change.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, field

from streamweave_lab.cluster.coordinator.heartbeats import Member
from streamweave_lab.cluster.messages import ShardAnswer
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.grouping import totals
from streamweave_lab.helpers.showing import byte_size
from streamweave_lab.status.condition import Condition, reason, reasons_of
from streamweave_lab.status.document import ClusterStatus, ShardState, ShardStatus, Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.shards.combined import continued, nodes_of_shard
from streamweave_lab.status.shards.key_samples import KeySampleSums
from streamweave_lab.status.shards.problems import quorum_reasons

MISSING_SECONDS = 3.0
"""A shard that no worker has answered for in this time counts as missing."""
RESTART_SECONDS = 10.0
"""After this time a missing shard is started on another worker, although its own worker is still connected."""
SKEW_SECONDS = 30.0
"""A run whose shards have had different configurations ("skew") for this long is not ready."""


@dataclass
class KnownShard:
    """One shard, as its workers have described it. Times are those of the system's monotonic clock."""

    number: int
    worker: Member = field(default_factory=lambda: Member(""))
    """At first a placeholder without an address."""
    answer: ShardAnswer = field(default_factory=lambda: ShardAnswer(epoch=0, status=None))
    """The last answer. If the shard cannot start, its `status` is None, and its `problem` says why."""
    status: Status | None = None
    """Its last Status, which stays while the shard is missing."""
    earlier: Status | None = None
    """Its last Status before the present epoch, from which counts and times continue."""
    submitted_at: float = field(default_factory=SYSTEM_CLOCK.now)
    """When a worker was last asked to run it."""
    heard_at: float | None = None
    """When the last answer about it came; None before the first."""
    answer_wall_time: float | None = None
    """The same moment in wall time."""
    is_moving: bool = False
    """Whether the coordinator is moving it on purpose, so that a new epoch needs no warning."""
    was_missing: bool = False
    """Whether it was found missing, and has not sent a Status since."""

    @property
    def has_ended(self) -> bool:
        """Whether it will not run again."""
        return self.status is not None and self.status.state in ENDED

    @property
    def state(self) -> ShardState:
        """The state of its run, or "missing" if no worker runs it."""
        # The first answer may take longer than later ones.
        due = self.submitted_at + RESTART_SECONDS if self.heard_at is None else self.heard_at + MISSING_SECONDS
        is_absent = self.answer.problem or self.was_missing or SYSTEM_CLOCK.now() > due
        if is_absent and not self.has_ended:
            return "missing"
        return "starting" if self.status is None else self.status.state

    def document(self, nodes: Container[str], *, has_versions: bool = True) -> ShardStatus:
        """Return its part of the Status, with these `nodes`. A run `has_versions` once it has a configuration."""
        status = self.status
        problem = self.answer.problem
        config_version = self.answer.config_version if has_versions else 0
        return ShardStatus(
            shard=self.number,
            state=self.state,
            problem=None if problem is None else problem.text,
            problem_code=None if problem is None else problem.facts.get("code"),
            worker=self.worker.name,
            epoch=self.answer.epoch,
            config_version=config_version or None,
            frontier=None if status is None else status.frontier,
            lag=None if status is None else status.lag,
            committed_at=None if status is None or status.checkpoint is None else status.checkpoint.last_at,
            heard_at=self.answer_wall_time,
            nodes=() if status is None else nodes_of_shard(status, nodes),
        )


class Roster:
    """All shards of one run."""

    def __init__(self, events: Events) -> None:
        self._events = events
        self.shards: dict[int, KnownShard] = {}
        self.workers_lost = 0
        self.key_samples: dict[str, KeySampleSums] = {}
        """By node. Each Status continues them."""
        self._configs_agreed_at = SYSTEM_CLOCK.now()
        """When all shards last had the same configuration."""
        self._cannot_commit = False
        """Whether the last `report_changes` found a shard whose commits fail."""

    def working(self) -> list[KnownShard]:
        """Return the shards that have not ended."""
        return [shard for shard in self.shards.values() if not shard.has_ended]

    def answering(self) -> list[KnownShard]:
        """Return the shards that have not ended and are not missing."""
        return [shard for shard in self.working() if shard.state != "missing"]

    def is_idle(self) -> bool:
        """Return whether no shard has anything to do."""
        return all(shard.answer.is_idle and shard.state == "running" for shard in self.working())

    def placed(self) -> dict[int, str]:
        """Return the address of the worker of each shard that has not ended."""
        return {shard.number: shard.worker.address for shard in self.working()}

    def statuses(self) -> dict[int, Status]:
        """Return the last Status of each shard that has had one."""
        return {number: shard.status for number, shard in self.shards.items() if shard.status is not None}

    def take(self, number: int, worker: Member, answer: ShardAnswer) -> None:
        """Note an answer about a shard, unless it comes from a copy that has been taken over."""
        shard = self.shards[number]
        if answer.epoch < shard.answer.epoch or shard.has_ended:
            return
        if answer.epoch > shard.answer.epoch and shard.status is not None:
            if not shard.is_moving and answer.problem is None:
                message = f"shard {number} continues on {worker.name}, from its last commit"
                self._events.add("shard.taken_over", message, level="warning")
            shard.earlier = shard.status
            shard.is_moving = False
        if answer.status is not None:
            shard.status = answer.status if shard.earlier is None else continued(shard.earlier, answer.status)
            shard.was_missing = False
        shard.worker = worker
        shard.answer = answer
        shard.heard_at = SYSTEM_CLOCK.now()
        shard.answer_wall_time = SYSTEM_CLOCK.wall()

    def wait_anew(self) -> None:
        """Give the shards their time to answer again, because the coordinator could not have heard them."""
        for shard in self.working():
            shard.submitted_at = SYSTEM_CLOCK.now()

    def lose(self, worker: Member) -> None:
        """Report a worker that has gone."""
        held = [str(shard.number) for shard in self.working() if shard.worker is worker]
        self.workers_lost += 1
        noun = "shards" if len(held) > 1 else "shard"
        takeover = f"; another worker must take over {noun} {', '.join(held)}" if held else ""
        message = f"worker {worker.name} has gone{self._lack_of_memory(worker)}{takeover}"
        self._events.add("worker.lost", message, level="warning", subject=worker.name)

    def _lack_of_memory(self, worker: Member) -> str:
        """Return a clause with the largest state of a worker whose memory was nearly full; else an empty text."""
        process = worker.process
        if process is None or process.memory is None or not process.is_nearly_full:
            return ""
        clause = f", probably for lack of memory: it last used {process.memory.ratio:.0%} of its limit"
        statuses = (shard.status for shard in self.working() if shard.worker is worker and shard.status)
        sizes = totals((node.name, node.state_bytes) for each in statuses for node in each.nodes if node.state_bytes)
        largest = max(sizes, key=sizes.__getitem__, default=None)
        return f"{clause}, and {largest} had the largest state, {byte_size(sizes[largest])}" if largest else clause

    def report_changes(self) -> None:
        """Add events for shards that have gone missing, and when commits begin to fail or succeed again."""
        for shard in self.working():
            if shard.state == "missing" and not shard.was_missing:
                shard.was_missing = True
                if shard.answer.problem is None:
                    message = f"shard {shard.number} is missing: no worker answers for it"
                    self._events.add("shard.missing", message, level="warning")
        problems = self._commit_problems()
        if problems and not self._cannot_commit:
            self._events.add("checkpoint.failed", f"shards cannot commit, and try again: {problems[0]}", level="error")
        elif self._cannot_commit and not problems:
            self._events.add("checkpoint.committed", "the shards can commit again")
        self._cannot_commit = bool(problems)
        if not self._has_skew():
            self._configs_agreed_at = SYSTEM_CLOCK.now()

    def health(self, workers: Sequence[str]) -> ClusterStatus:
        """Return how many shards are healthy, and whether that is a strict majority."""
        total = len(self.shards)
        healthy = sum(shard.state not in ("missing", "failed") for shard in self.shards.values())
        return ClusterStatus(
            total=total,
            healthy_count=healthy,
            all_healthy=0 < total == healthy,
            quorum_required=total // 2 + 1,
            quorum_healthy=healthy > total // 2,
            workers=tuple(workers),
            workers_lost=self.workers_lost,
            config_skew=self._has_skew(),
        )

    def why_not_ready(self, health: ClusterStatus) -> Iterator[Condition]:
        """Yield the reasons why a running cluster is not ready."""
        yield from quorum_reasons(health)
        if health.config_skew and SYSTEM_CLOCK.now() - self._configs_agreed_at > SKEW_SECONDS:
            yield reason("config_skew", f"shards have had different configurations for more than {SKEW_SECONDS:g} s")
        if len(self._commit_problems()) > len(self.working()) // 2:
            yield reason("lost_store", "most shards cannot commit to the store, so no items pass between them")
        yield from self._reasons_of_shards()

    def _reasons_of_shards(self) -> Iterator[Condition]:
        """Yield why single shards are not ready. Of shards with the same trouble, only one is quoted."""
        reasons: dict[tuple[str, str | None], Condition] = {}  # by cause and node
        for shard in self.answering():
            if shard.status is not None:
                for each in reasons_of(shard.status, "outage", "hanging_item", "stuck", "stalled_loop"):
                    reasons[each.cause, each.facts.get("node")] = each.on_shard(shard.number)
        for shard in self.working():
            # A shard that cannot read the store may count as missing. Its problem is shown while its worker answers.
            if shard.answer.store_problem and SYSTEM_CLOCK.now() <= (shard.heard_at or 0.0) + MISSING_SECONDS:
                reasons.setdefault(("outage", None), shard.answer.store_problem.on_shard(shard.number))
        yield from reasons.values()

    def _has_skew(self) -> bool:
        """Return whether the shards that have started run with different versions of the configuration."""
        return len({shard.answer.config_version for shard in self.answering() if shard.answer.status}) > 1

    def _commit_problems(self) -> list[str]:
        commits = (shard.status.checkpoint for shard in self.working() if shard.status is not None)
        return [each.problem for each in commits if each is not None and each.problem]
