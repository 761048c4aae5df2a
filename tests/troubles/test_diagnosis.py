"""The diagnosis names each planted cause, by address and by store alone, and finds nothing in healthy runs.

`python -m tests.troubles.test_diagnosis [FIRST_SEED COUNT]` prints the shares, for the catalogue or for drawn cases.
"""

from __future__ import annotations

import random
import sys
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import Any
from unittest.mock import patch

import pytest

import streamweave_lab as sw
from streamweave_lab.ops.metrics import series_limit
from streamweave_lab.recording.past import PastRun, recent_past_in
from streamweave_lab.runbooks.diagnose import Cause, Diagnosis, Observations, judge
from streamweave_lab.runbooks.diagnose.gathering import with_store
from streamweave_lab.status.run_end import RunEnd
from tests.troubles import process, trials
from tests.troubles.causes import CAUSES
from tests.troubles.services import SERVICES
from tests.troubles.trials import Case, cases
from tests.waiting import wait_until

NAMED = {
    Cause.LATE_ITEMS: ("late items", "one late item", "partly late items", "late items that are kept"),
    Cause.FUTURE_TIME: ("time in the future",),
    Cause.SAME_TIME: ("a clock that stands",),
    Cause.SILENT_SOURCE: (
        "silent sources",
        "one of two sources silent",
        "silent from the start",
        "silent across restarts",
    ),
    Cause.QUIET_SPLIT: ("a quiet partition",),
    Cause.HANGING_ITEM: ("a hanging call",),
    Cause.SLOW_NODE: ("a slow step", "a slow call", "a slow sink", "old data behind a slow step"),
    Cause.LAG_GROWS: ("a growing backlog",),
    Cause.BLOCKED_LOOP: ("a blocked loop", "a loop that stalls often"),
    Cause.STUCK: ("edges that wait for each other",),
    Cause.PAUSED: ("a forgotten pause",),
    Cause.REFUSED_ITEMS: ("refused items", "skipped items", "one skipped item"),
    Cause.INPUT_GAP: ("gaps in the input",),
    Cause.NODE_RESTARTS: ("a node that restarts",),
    Cause.NODE_FAILED: ("a poison item", "a failed run"),
    Cause.SERVER_AWAY: (
        "the server of a source is away",
        "the server of a sink is away",
        "a locked sink",
        "a server that comes and goes",
        "old data without a server",
    ),
    Cause.NODE_STOPPED: ("a node that supervision stops",),
    Cause.STORE_LOST: ("a lost lock on the store",),
    Cause.STATE_LOST: ("a start that forgets the state",),
    Cause.STORE_AWAY: ("failing checkpoints",),
    Cause.DISK_FULL: ("a full disk",),
    Cause.DAMAGED_CHECKPOINT: ("a damaged checkpoint", "no intact checkpoint"),
    Cause.RELOAD_REFUSED: ("a refused reload", "a reload that is rolled back"),
    Cause.METRICS_FOLDED: ("folded metrics",),
    Cause.KILLED: ("down for hours", "down for days", "one kill"),
    Cause.START_REFUSED: ("never came up",),
    Cause.KILL_LOOP: ("a kill loop",),
    Cause.END_TIMED_OUT: ("a timed out drain", "a timed out suspend"),
    Cause.WINDOWS_CUT: ("windows cut by a drain",),
    Cause.WORKER_LOST: ("a lost worker",),
    Cause.SHARD_MISSING: ("a missing shard", "a lost quorum"),
    Cause.CONFIG_SKEW: ("configuration skew",),
    Cause.GROWING_STATE: ("keys that are never forgotten", "values that grow"),
    Cause.OUT_OF_MEMORY: ("a death from lack of memory",),
    Cause.NEAR_LIMIT: ("a cache that grows", "a hold that fills"),
    Cause.FALLING_BEHIND: ("producers that fall behind",),
    Cause.OLD_DATA: ("items that arrive old",),
    Cause.NO_MATCHES: ("a lookup that never matches", "a join that never matches"),
    Cause.COLLAPSED_YIELD: ("a lookup that stops matching", "a filter that closes"),
    Cause.BROKEN_RULE: ("items that break a rule",),
}
EXPECTED = {planted: cause for cause, names in NAMED.items() for planted in names}
DOWN = "nothing answers"
WAYS = ("address", "store", "both")


def node_at_fault(case: Case) -> str | None:
    """Return the node that the diagnosis must name; None if several may be named, or none."""
    service, cause = SERVICES[case.service], EXPECTED.get(case.cause)
    if case.cause in ("a hanging call", "a slow call"):
        return service.call
    if case.cause in ("the server of a sink is away", "a locked sink"):
        return service.sink
    if case.cause == "a slow sink":
        return "audit"
    in_branch = (Cause.GROWING_STATE, Cause.OUT_OF_MEMORY, Cause.NO_MATCHES, Cause.COLLAPSED_YIELD, Cause.BROKEN_RULE)
    if cause in in_branch or case.cause == "a hold that fills":
        return "branch"
    if cause in (Cause.FUTURE_TIME, Cause.SAME_TIME, Cause.QUIET_SPLIT) or case.cause == "one of two sources silent":
        return service.sources[0]
    in_step = (Cause.SLOW_NODE, Cause.BLOCKED_LOOP, Cause.REFUSED_ITEMS, Cause.NODE_RESTARTS, Cause.NODE_FAILED)
    return service.step if cause in (*in_step, Cause.OLD_DATA) else None


class ServedProcess(process.Process):
    """A process that tells of folded metrics, as its server does."""

    def _scrape(self, at: float) -> process.Scrape:
        scrape = super()._scrape(at)
        if scrape.status is not None:
            with patch.object(self.host, "_tell", self._tell, create=True):
                series_limit.report_folded(self.host, scrape.status, self.world.metric_ports)
        return scrape

    def _tell(self, event: str, message: str, level: str) -> None:
        host = self.host
        parts = host._coordinator if self.on_shards else host.run.execution
        parts.events.add(event, message, level=level)


def written(host: Any) -> None:
    """Wait until the writer's thread has written what the recorder has seen."""
    if (writer := host and host.recording and host.recording._writer) is not None:

        def is_idle() -> bool:
            return not writer._heartbeat and writer._busy_since is None

        wait_until(lambda: writer.done.done() or is_idle() or writer._is_failing, every=0.001)


def diagnoses(case: Case) -> dict[str, Diagnosis]:
    """Run a case, and return what the address, the store and both show at the end of its trouble."""
    processes: list[process.Process] = []

    def remembered(*arguments: Any, **options: Any) -> process.Process:
        processes.append(ServedProcess(*arguments, **options))
        return processes[-1]

    def look(status: sw.Status | None, store: Any) -> dict[str, Diagnosis]:
        host, world = processes[-1].host, processes[-1].world
        nothing = Observations(world.now)
        by_address = replace(nothing, obstacle="silence", address_problem=DOWN)
        if host is not None and status is not None:
            host.record()
            written(host)
            # A server keeps the last ten minutes also of a run without a store, for which a trial has no recorder.
            scraped = PastRun(RunEnd("running"), status, tuple(each.status for each in processes[-1].scrapes[-11:-1]))
            past = recent_past_in(host.recording.past()).runs if host.recording else (scraped,)
            by_address = replace(nothing, status=host.status(), past=past)
        sights = by_address, with_store(nothing, str(store), None), with_store(by_address, str(store), None)
        return dict(zip(WAYS, map(judge, sights), strict=True))

    # A real recorder looks every second, so this one does at each scrape.
    with patch.object(trials, "Process", remembered), patch.object(process, "_RECORD_SECONDS", case.interval):
        return case.run(look, mends=False).found


def outcome(case: Case, found: Diagnosis) -> str:
    """Return "right", "unknown" or "wrong". It is also wrong to name another node, or to mistake what is over."""
    if found.cause is Cause.UNKNOWN:
        return "unknown"
    if CAUSES[case.cause].is_healthy:
        return "right" if found.cause in (Cause.HEALTHY, Cause.FINISHED) else "wrong"
    if found.cause is not EXPECTED[case.cause] or node_at_fault(case) not in (None, found.findings[0].node):
        return "wrong"
    return "right" if found.findings[0].is_over == CAUSES[case.cause].is_single else "wrong"


def drawn(seed: int) -> Case:
    """Return any cause in any service that fits, with another length and another pace of looks."""
    dice = random.Random(seed)
    cause = dice.choice(list(CAUSES.values()))
    service = dice.choice([name for name, each in SERVICES.items() if cause.needs in (None, *each.traits)])
    on_shards = cause.on == "shards" or (cause.on == "both" and dice.random() < 0.25)
    longer = 0 if cause.is_single else 60 * dice.randrange(15)
    restarts = cause.outlives_restart and dice.random() < 0.3
    return Case(cause.name, service, on_shards, restarts, longer, dice.choice([20.0, 30.0, 60.0]))


def shares(chosen: Iterable[Case]) -> Counter[tuple[str, str, str]]:
    """Count the outcomes by kind of case and way, and print all that are not right."""
    counts: Counter[tuple[str, str, str]] = Counter()
    for case in chosen:
        for way, found in diagnoses(case).items():
            how = outcome(case, found)
            if how == "unknown" and way == "address" and found.doubts[0].startswith(DOWN):
                how = "down"  # an address that does not answer cannot say why
            counts["healthy" if CAUSES[case.cause].is_healthy else "planted", way, how] += 1
            if how in ("wrong", "unknown"):
                print(f"{how}: {case} by {way}: {found if how == 'wrong' else found.doubts}", flush=True)  # noqa: T201
    return counts


def test_each_planted_cause_has_a_name():
    assert set(EXPECTED) == {name for name, cause in CAUSES.items() if not cause.is_healthy}


REPRESENTATIVES = [
    Case("one late item", "clicks"),
    Case("a hanging call", "clicks"),
    Case("a kill loop", "clicks"),
    Case("a timed out suspend", "clicks"),
    Case("a lost worker", "clicks", on_shards=True),
    Case("keys that are never forgotten", "clicks"),
    Case("old data without a server", "shop"),
    Case("a planned restart", "shop"),
    Case("silent from the start", "payments", restarts=True),
    Case("a loop that stalls often", "logs"),
]


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("case", REPRESENTATIVES, ids=str)
def test_the_address_and_the_store_each_show_the_planted_cause(case):
    assert {way: outcome(case, found) for way, found in diagnoses(case).items()} == dict.fromkeys(WAYS, "right")


@pytest.mark.long
def test_no_cause_is_named_wrongly_and_few_are_unknown():
    counts = shares(cases())
    assert not any(how == "wrong" for _, _, how in counts)
    for way in WAYS:
        right, unknown = counts["planted", way, "right"], counts["planted", way, "unknown"]
        assert right >= 0.95 * (right + unknown), way


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:] or (0, 0))
    for key, number in sorted(shares(map(drawn, range(first, first + count)) if count else cases()).items()):
        print(*key, number)  # noqa: T201
