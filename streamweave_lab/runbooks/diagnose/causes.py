"""The causes that `streamweave-lab diagnose` can name for a troubled service, and groups of them.

Each cause leads to a procedure in docs/failures.md and to a runbook, which is that procedure as a notebook. The order
of the members matters: the diagnosis ranks by it, and the groups at the end of this file are ranges of it.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Self

from streamweave_lab.runbooks.catalog import NOTEBOOK_OF
from streamweave_lab.status.catalogue.causes import CAUSES


class Cause(StrEnum):
    """A cause of trouble. Each member is defined by its text and its `fault`, the name of its procedure.

    The catalogue has the fault of each cause that a run can name itself. A member gives one only if the run cannot, or
    if another has been released.

    A cause that can bring about another stands before it, so the first of several is the root cause.
    """

    fault: str
    """The heading of its procedure in docs/failures.md, as `streamweave-lab runbook` takes it; empty if none."""
    runbook: str
    """The notebook of that procedure."""

    def __new__(cls, name: str, fault: str = "") -> Self:
        """Make a member whose value is only the text `name`, and look up the notebook for `fault`."""
        member = str.__new__(cls, name)
        member._value_ = name
        member.fault = fault or (CAUSES[name].runbook if name in CAUSES else "")
        member.runbook = NOTEBOOK_OF[member.fault] if member.fault else ""
        return member

    # The process
    OUT_OF_MEMORY = "out of memory", "memory_grows"
    DISK_FULL = "disk full", "the_disk_is_full"
    DAMAGED_CHECKPOINT = "damaged checkpoint", "a_damaged_checkpoint"
    START_REFUSED = "start refused", "it_does_not_start"
    NODE_FAILED = "node failed", "a_poison_item"
    KILL_LOOP = "kill loop", "it_starts_again_and_again"
    KILLED = "killed", "the_process_was_killed"
    RUN_FAILED = "run failed", "the_process_was_killed"
    END_TIMED_OUT = "drain or suspend timed out", "a_drain_timed_out"
    RESTART_LOOP = "restart loop", "it_starts_again_and_again"
    FROZEN = "frozen process", "not_ready"

    # The store and the workers
    BROKEN_LINK = "broken link"
    SCHEDULER_LOST = "scheduler lost", "a_shard_is_missing"
    WORKER_HANGS = "worker hangs", "a_shard_is_missing"
    STORE_LOST = "store lock lost"
    STORE_AWAY = "store away", "the_checkpoint_is_too_old_or_fails"
    SHARD_CRASHES = "shard crashes", "a_shard_is_missing"
    NO_WORKER = "no worker", "the_quorum_is_lost"
    SHARD_MISSING = "missing shard"

    # Items do not move, or too slowly
    BLOCKED_LOOP = "blocked loop"
    PAUSED = "paused", "not_ready"
    SERVER_AWAY = "server away"
    HANGING_ITEM = "hanging item"
    STUCK = "edges wait for each other"
    CHECKPOINT_FAILS = "checkpoint fails"
    NODE_STOPPED = "node stopped", "items_are_lost"
    NODE_RESTARTS = "node restarts"
    FUTURE_TIME = "time in the future"
    OLD_ITEMS = "old items"
    QUIET_SPLIT = "quiet split"
    SILENT_SOURCE = "silent source"
    SAME_TIME = "same time"
    STARVED = "starved process"
    SLOW_NODE = "slow node"
    LAG_GROWS = "growing lag"
    CONFIG_SKEW = "configuration skew"
    CHECKPOINT_SLOW = "slow checkpoint"
    CHECKPOINT_OLD = "checkpoint too old", "the_checkpoint_is_too_old_or_fails"
    STARTING = "starting", "not_ready"
    ENDING = "ending", "not_ready"

    # Results are wrong
    REFUSED_ITEMS = "refused items"
    LATE_ITEMS = "late items"
    DROPPED_ITEMS = "dropped items", "items_are_lost"
    INPUT_GAP = "gap in the input", "items_are_lost"
    STATE_LOST = "state lost", "the_new_version_is_wrong"
    WINDOWS_CUT = "windows cut by a drain", "items_are_lost"
    BROKEN_RULE = "broken rule"
    NO_MATCHES = "no matches"
    COLLAPSED_YIELD = "collapsed yield"
    UNMATCHED = "unmatched items", "items_are_lost"
    OUTPUT_CHANGED = "output changed", "items_are_lost"
    DOUBTFUL_DATA = "doubtful data", "items_are_lost"

    # A share or a volume has stepped, which may be intended.
    FAILED_ATTEMPTS = "failed attempts"
    CHANGED_VOLUME = "changed volume"
    CHANGED_SHARE = "changed share"
    HOT_KEY = "hot key"

    # Trouble that comes slowly. Much of the above brings it about too.
    DRY_SINK = "dry sink"
    GROWING_STATE = "growing state"
    NEAR_LIMIT = "near limit"
    OLD_DATA = "old data"
    FALLING_BEHIND = "falling behind"

    # Everything else
    RELOAD_REFUSED = "reload refused", "a_reload_was_refused"
    STORE_WENT_BACK = "store went back", "a_host_or_link_has_failed"
    COORDINATOR_LOST = "coordinator lost", "a_host_or_link_has_failed"
    TAKEOVER = "takeover", "a_host_or_link_has_failed"
    WORKER_LOST = "worker lost", "a_worker_has_died"
    ENDED = "ended on purpose", "the_process_was_killed"
    TOKEN_REFUSED = "token refused", "commands_cannot_reach_the_run"
    UNREACHABLE = "unreachable", "commands_cannot_reach_the_run"
    METRICS_FOLDED = "metrics folded", "metrics_are_folded"
    STANDING_BY = "standing by"
    FINISHED = "finished"

    # Only hints: nothing in a run can tell whether they have made results wrong.
    NEW_CODE = "new code", "the_new_version_is_wrong"
    NEW_CONFIGURATION = "new configuration", "the_new_version_is_wrong"
    WENT_BACK = "went back", "the_new_version_is_wrong"

    HEALTHY = "healthy"
    UNKNOWN = "unknown"


def _between(first: Cause, last: Cause) -> frozenset[Cause]:
    """Return the causes from `first` to `last`, both included, in the order of their definition."""
    causes = list(Cause)
    return frozenset(causes[causes.index(first) : causes.index(last) + 1])


RESULT_CAUSES = _between(Cause.REFUSED_ITEMS, Cause.DOUBTFUL_DATA) | {Cause.FUTURE_TIME, Cause.NODE_STOPPED}
"""The causes that make results wrong. Those results stay wrong after the cause is over."""
PROCESS_CAUSES = _between(Cause.OUT_OF_MEMORY, Cause.RESTART_LOOP) | {Cause.WORKER_LOST, Cause.TAKEOVER}
"""The causes that end a process. They are still reported for a while after systemd or Kubernetes has restarted it."""
SELF_HEALING = PROCESS_CAUSES - {Cause.OUT_OF_MEMORY, Cause.DISK_FULL, Cause.DAMAGED_CHECKPOINT, Cause.END_TIMED_OUT}
"""The causes that end a process, but leave no damage once it has been restarted."""
STOPPING_CAUSES = _between(Cause.OUT_OF_MEMORY, Cause.STUCK)
"""The causes that stop the work, so whatever ranks after one of them may only be its effect."""
STANDSTILLS = _between(Cause.QUIET_SPLIT, Cause.SAME_TIME)
"""The causes that keep event time from advancing, so that windows and joins fill up."""
DELAYS = _between(Cause.FUTURE_TIME, Cause.LAG_GROWS)
"""The causes that make results old or rare, although items still move."""
STEPS = _between(Cause.FAILED_ATTEMPTS, Cause.HOT_KEY)
"""The causes that say that a share or a volume has stepped. They are hints, unless the run calls them trouble."""
CHANGES = _between(Cause.NEW_CODE, Cause.WENT_BACK)
"""Deliberate changes by a person. Each happens at one instant, so it is neither going on nor over."""
HARMLESS = frozenset({Cause.HEALTHY, Cause.STANDING_BY, Cause.FINISHED, Cause.ENDED})
"""The causes that do not count as trouble."""
