"""State on workers survives a new version and another number of shards, and a start that fails leaves it as it was."""

from __future__ import annotations

import asyncio
import time

import pytest
from click.testing import CliRunner

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from streamweave_lab.cluster import worker
from streamweave_lab.cluster.resuming import beginning, staging
from streamweave_lab.cluster.resuming.finding import find_existing
from streamweave_lab.cluster.resuming.upgrade import take_over_state
from streamweave_lab.cluster.shard import hosted_shard
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.cluster.shard.writer import StaleShardError
from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.errors import RunFailedError, StateError
from tests.cluster.resuming.words import Site, ask, said
from tests.connectors.on_worker import OnWorker
from tests.waiting import wait_until


def everything():
    return sw.Filter("all", lambda _: True)


def remembering(version=1, fails_in=None):
    """Return a keyed node whose state cannot be divided, and that fails on the shard of one word."""

    class Remembering(sw.Step):
        state_version = version

        def key_for(self, port):
            return str

        def opened(self):
            self.words = []

        def on_item(self, word):
            self.words.append(word)
            self.emit(self.out, word)

        def snapshot(self):
            return list(self.words)

        def restore(self, state):
            self.words = self.tried("restore", state)

        def migrate(self, state, version):
            return self.tried("migrate", state)

        def tried(self, hook, state):
            if hook == fails_in and "w3" in state:
                raise ValueError("not w3")
            return state

    return Remembering("remembering")


def test_state_moves_from_one_loop_to_shards_to_more_shards_and_back_while_the_graph_changes(site):
    site.shift(shards=0)
    assert "moved from one loop to 2 shards" in said(site.shift(shards=2), "run.started")[0]
    with pytest.raises(StateError, match=r"new: remembering; pass allow_changed=True"):
        site.start(site.graph(remembering()))
    assert "nodes new: all" in said(site.shift(site.graph(everything()), 3), "run.started")[0]
    assert "3 shards to one loop; nodes gone: all" in said(site.shift(shards=0), "run.started")[0]
    assert site.rows() == site.expected()


@pytest.mark.long
def test_a_plain_resume_keeps_the_number_of_shards_and_leaves_the_state_to_them(site, monkeypatch):
    site.shift(shards=2)
    monkeypatch.setattr(beginning, "find", None)
    assert site.work(site.start()).spread.shards == 2


@pytest.mark.long
def test_a_checkpoint_of_a_folder_resumes_on_workers(site):
    folder = sw.FolderStore(site.folder / "state")
    site.shift(shards=0, store=folder)
    site.shift(shards=2, resume=folder.latest("site"))
    assert site.rows() == site.expected()


def test_a_start_that_fails_changes_nothing_and_the_old_version_resumes(site):
    site.shift(site.graph(remembering()), 2)
    before = site.stored()
    OnWorker(JSONLinesFile("other", site.folder / "other.jsonl").on_shard(1)).commit(["precious"])
    in_the_way = site.graph(remembering(), sink=JSONLinesFile("other", site.folder / "other.jsonl"))
    for graph, shards, error, why in [
        (site.graph(remembering(2, "migrate")), 2, StateError, "migrate failed.*not w3"),
        (site.graph(remembering(1, "restore"), after=[everything()]), 2, StateError, "not w3"),
        (in_the_way, 2, RunFailedError, "already holds"),
        (site.graph(remembering()), 3, StateError, "remembering cannot move from 2 shards to 3"),
        (site.graph(remembering()), 0, StateError, "remembering cannot move from 2 shards to one loop"),
    ]:
        with pytest.raises(error, match=why):
            site.start(graph, shards, allow_changed=True)
        assert site.stored() == before
    site.shift(site.graph(remembering()))
    assert site.rows() == site.expected()


@pytest.mark.long
def test_a_move_that_is_refused_leaves_the_running_graph_alone(site):
    run = site.work(site.start(site.graph(remembering()), 2))
    with pytest.raises(StateError, match="remembering cannot move"):
        site.start(site.graph(remembering()), 3)
    assert not site.work(run).settled


class CrashError(Exception):
    pass


@pytest.mark.long
@pytest.mark.parametrize(
    ("owner", "step", "has_switched"),
    [(staging, "stage", False), (staging, "switch", False), (ShardLog, "begin", True)],
)
def test_a_crash_during_an_upgrade_leaves_the_old_state_or_the_new_one(site, monkeypatch, owner, step, has_switched):
    site.shift(shards=2)
    real = getattr(owner, step)

    def crashing(*arguments):
        real(*arguments)
        raise CrashError

    with monkeypatch.context() as patch:
        patch.setattr(owner, step, crashing)
        patch.setattr(beginning.Beginning, "clean_up", lambda _: None)
        with pytest.raises(sw.errors.StreamweaveError, match="CrashError"):
            site.start(site.graph(after=[everything()]), 3, allow_changed=True)
    run = site.shift(site.graph(after=[everything()]) if has_switched else site.graph())
    assert run.spread.shards == (3 if has_switched else 2)
    assert site.rows() == site.expected()


@pytest.mark.long
def test_a_shard_that_starts_again_before_its_first_commit_has_the_state_of_the_new_graph(site, monkeypatch):
    site.shift(shards=2)
    real, failed = ShardLog.commit, set()

    def away_at_first(log, shard, epoch, commit):
        if shard not in failed:
            failed.add(shard)
            raise StaleShardError(log.graph, shard)
        return real(log, shard, epoch, commit)

    monkeypatch.setattr(ShardLog, "commit", away_at_first)
    monkeypatch.setattr(hosted_shard, "is_outage", lambda error: "taken over" in str(error))
    site.shift(site.graph(everything()), 3, allow_changed=True)
    assert failed == {0, 1, 2}
    assert site.rows() == site.expected()


@pytest.mark.long
def test_shards_whose_coordinator_has_died_commit_nothing_after_their_state_was_moved(site, monkeypatch):
    run, is_dead = site.work(site.start(shards=2)), True
    real = run._cluster._round

    async def dead():
        await (asyncio.sleep(0.02) if is_dead else real())

    monkeypatch.setattr(run._cluster, "_round", dead)
    try:
        state = find_existing(site.store, site.graph().name, True)
        upgrade = take_over_state(site.store, True, state, site.graph(), None, allow_changed=False)
        site.add(10)
        wait_until(lambda: any(0 not in job.shards for job in worker._JOBS.values()))
        assert site.log.commits() == upgrade.before.head.commits
    finally:
        run.ask("stop")
        is_dead = False


def test_the_commands_rehearse_validate_and_run_agree_about_the_state_of_workers(site, monkeypatch):
    monkeypatch.chdir(site.folder)
    (site.folder / "versions.py").write_text(
        "import streamweave_lab as sw\n"
        "count = sw.Reduce('count', lambda n, _: n + 1, initial=0, key=str)\n"
        "old = sw.Graph('g', sw.Replay('n', range(9)) >> count >> sw.Count('seen'))\n"
        "new = sw.Graph('g', sw.Replay('n', range(9)) >> count >> sw.Count('seen'), count.out >> sw.Count('bad'))\n"
    )

    def command(line, code=0):
        result = CliRunner().invoke(main, line.split())
        assert result.exit_code == code, result.output
        return result.output

    command("run versions.py:old --checkpoint g.db --workers 1 --shards 2")
    assert "--allow-changed" in command("validate versions.py:new --checkpoint g.db --workers 1", 78)
    assert "new: bad" in command("checkpoints rehearse g.db versions.py:new", 70)
    assert "can resume on 3 shards" in command("checkpoints rehearse g.db versions.py:new --allow-changed --shards 3")
    options = "versions.py:new --checkpoint g.db --workers 1 --shards 3 --allow-changed"
    command(f"validate {options}")
    assert "moved from 2 shards to 3 shards; nodes new: bad" in command(f"run {options}")
    assert "FolderStore cannot" in command("validate versions.py:new --checkpoint folder --workers 1", 78)


@pytest.mark.long
def test_rehearse_says_what_a_start_would_and_changes_nothing(site):
    site.shift(site.graph(remembering()), 2)
    site.add(5)
    before = site.stored()

    def rehearsed(*nodes, **options):
        return sw.rehearse(site.graph(*nodes), store=site.store, **options)

    assert rehearsed(remembering(2)).ready
    assert rehearsed(remembering(2)).outcomes["count"] == "restored"
    assert rehearsed(remembering(2, "migrate")).outcomes["remembering"] == "failed"
    assert "remembering cannot move" in rehearsed(remembering(), shards=4).problems[0]
    assert "allow_changed" in rehearsed().problems[0]
    without = rehearsed(allow_changed=True, shards=4, items=100)
    assert (without.ready, without.problems) == (True, ("nodes gone: remembering",))
    assert without.shadow.would_come_out["out"] == 5
    assert site.stored() == before


def slowly(change):
    time.sleep(0.02)  # workers run in real time
    return change


@pytest.mark.long
def test_a_suspend_finishes_the_items_between_shards_behind_a_slow_step(site):
    site.add(2000)
    run = site.start(site.graph(after=[sw.Map("slow", slowly)]), 4)
    wait_until(lambda: run["seen"].count > 100)
    assert ask(run, "suspend").committed
    assert not any(site.log.waiting().values())
    assert run["seen"].count == run.status().node("lines").sent < 2000


@pytest.mark.long
def test_items_between_the_shards_of_a_stopped_run_move_too(site):
    site.add(2000)
    run = site.start(site.graph(after=[sw.Map("slow", slowly)]), 4)
    wait_until(lambda: run["seen"].count > 100)
    ask(run, "stop")
    assert any(site.log.waiting().values())
    site.shift(shards=3, allow_changed=True)
    assert site.rows() == site.expected()


@pytest.mark.long
@pytest.mark.parametrize("kind", ["sqlite", "postgres"])
def test_on_real_workers_state_goes_to_16_shards_to_64_back_to_a_savepoint_and_to_one_loop(request, tmp_path, kind):
    site = Site(tmp_path, sw.PostgresStore(request.getfixturevalue("postgres")) if kind == "postgres" else None)
    try:
        site.shift(shards=0)
        run = site.work(site.start(shards=16, workers=2))
        asyncio.run(run.savepoint("before"))
        site.shift(site.graph(everything()), 64, allow_changed=True, workers=2)
        site.shift(resume="before")
        site.shift(shards=0)
    finally:
        site.close()
    assert site.rows() == site.expected()
