"""The decisions of the cluster's runbooks that their fire drills do not meet."""

import asyncio
from contextlib import closing

import pytest

from streamweave_lab.errors import StateError
from streamweave_lab.runbooks import Incident, shards
from streamweave_lab.runbooks.catalog import RUNBOOKS
from streamweave_lab.runbooks.cluster_drill import ClusterDrill
from streamweave_lab.status.document import ClusterStatus, EventStatus, ShardStatus, Status
from tests.notebooks.cells import follow

NOW = 100.0
WENT_MISSING = (50, "shard.missing", "")


def shard(worker="a:1", **facts):
    return {"worker": worker, "state": "running", "epoch": 1, "heard_at": NOW} | facts


def status(*parts, workers=("a:1", "b:2"), events=()):
    health = {"total": 2, "healthy_count": 2, "all_healthy": True, "quorum_required": 2, "quorum_healthy": True}
    return Status(
        graph="shop", state="running", ready=True, reasons=(), host="cluster", taken_at=NOW, nodes=(), edges=(),
        shards=[ShardStatus(shard=number, **facts) for number, facts in enumerate(parts)],
        events=[EventStatus(at=at, event=name, level="info", message=text, subject="b:2") for at, name, text in events],
        cluster=ClusterStatus(workers=workers, **health),
    )  # fmt: skip


@pytest.mark.parametrize("second", [shard("b:2", state="missing", heard_at=47), shard("a:1", epoch=2)])
def test_a_silent_worker_is_found_before_and_after_its_shard_is_taken_over(second):
    assert shards.silent_workers(status(shard(), second, events=[WENT_MISSING])) == {"b:2"}


INNOCENT = {
    "no shard went missing": status(shard(), shard()),
    "new": status(shard(), shard(), events=[(60, "worker.joined", "worker b:2 has joined"), WENT_MISSING]),
    "spare": status(shard(), events=[WENT_MISSING]),
    "its shard waits": status(shard(), shard("b:2", state="missing", problem="no store"), events=[WENT_MISSING]),
    "dead": status(shard(), shard("b:2", state="missing", heard_at=47), workers=["a:1"], events=[WENT_MISSING]),
}


@pytest.mark.parametrize("case", INNOCENT)
def test_a_worker_that_runs_no_shard_for_another_reason_is_not_suspected(case):
    assert shards.silent_workers(INNOCENT[case]) == set()


def test_a_worker_is_killed_only_if_it_is_silent_twice_or_named_and_lost():
    silent = status(shard(), shard("b:2", state="missing", heard_at=47), events=[WENT_MISSING])
    well = status(shard(), shard("b:2"))
    lost = status(shard(), shard(), workers=["a:1"], events=[(60, "worker.lost", "worker b:2 has gone")])
    assert [shards.hanging_worker(each, silent) for each in (silent, well)] == ["b:2", None]
    assert [shards.hanging_worker(lost, lost, name) for name in ("b:2", "a:1", "c:3")] == ["b:2", None, None]


@pytest.mark.parametrize("name", ["", "a", "a:0", "a:-1", "a b:7", "-a:7", "a:7;"])
def test_only_a_host_and_a_process_id_get_into_a_command(name):
    assert shards.for_worker("echo ${USER} {host} {pid}", "node-1.lan:7") == "echo ${USER} node-1.lan 7"
    with pytest.raises(ValueError, match="host:pid"):
        shards.for_worker("echo {host} {pid}", name)


def test_a_new_epoch_begins_the_wait_for_steady_commits_anew():
    steady = shards.KeepsCommitting(seconds=5)
    looks = [(1, 10), (1, 14), (2, 16), (2, 20), (2, 22)]
    found = [steady(status(shard(epoch=epoch, committed_at=at), shard(state="stopped"))) for epoch, at in looks]
    assert found == [False, False, False, False, True]


def test_one_running_shard_without_a_new_commit_keeps_the_incident_open():
    committing = shards.KeepsCommitting()
    assert not any(committing(status(shard(committed_at=at), shard(committed_at=1))) for at in (1, 2, 3))


def test_a_scheduler_that_is_connected_again_is_not_lost():
    lost, back = (1, "scheduler.lost", ""), (2, "scheduler.connected", "")
    assert [shards.scheduler_is_lost(status(events=each)) for each in ([], [lost], [back, lost])] == [
        False,
        True,
        False,
    ]


def test_the_words_of_both_databases_for_a_full_disk_are_known():
    problems = "database or disk is full", "could not extend file: No space left on device", "database is locked"
    assert [*map(shards.may_lack_space, problems)] == [True, True, False]


@pytest.mark.long
def test_no_runbook_changes_a_healthy_cluster(capsys):
    async def follow_all():
        await drill.start()
        for name in RUNBOOKS:
            await follow(name, drill)
            said = capsys.readouterr().out
            assert ("will run" in said, "It is over: " in said) == (False, True), f"{name}: {said}"
        with pytest.raises(StateError, match=r"nowhere\.db"):
            await shards.stored(Incident(drill.url), str(drill.folder / "nowhere.db"))
        await drill.verify()

    with closing(ClusterDrill()) as drill:
        asyncio.run(follow_all())
