"""Which checkpoints before edits a store keeps, and for how long."""

import asyncio
import threading
from contextlib import closing

import pytest
from click.testing import CliRunner

import streamweave_lab as sw
from streamweave_lab.cli.main import main as command
from streamweave_lab.errors import StateError
from streamweave_lab.state import before_edits
from streamweave_lab.state.savepoints import has_savepoint, kept_names, write_note, write_savepoint
from streamweave_lab.testing.loop import run_virtual
from tests.waiting import until


class OwnStore:
    """A user's store, which has only the methods of the protocol."""

    def __init__(self, inner):
        for name in ("write", "latest", "read", "list", "verify", "prune", "hold", "close"):
            setattr(self, name, getattr(inner, name))


@pytest.fixture
def store(request, tmp_path):
    kind = getattr(request, "param", "sqlite")
    made = sw.FolderStore(tmp_path / "state") if kind == "folder" else sw.SqliteStore(tmp_path / "state.db")
    with closing(made):
        yield OwnStore(made) if kind == "own" else made


def graph(text=""):
    """Its state has `text` once for each item that has come."""
    rows = sw.Replay("rows", [{"n": n, "text": text} for n in range(1000)], time="n", speed=1)
    return sw.Graph("g", rows >> sw.Filter("some", sw.col("n") >= sw.setting("least", 0)) >> sw.Collect("all"))


def after_edits(store, count, text="", **options):
    """Return the versions before which a checkpoint is kept, and the warnings about that."""

    async def main():
        run = graph(text).start(store=store, resume=True, **options)
        for least in range(1, count + 1):
            await asyncio.sleep(0.1)
            await run.checkpoint()
            assert (await run.configure(least=least)).applied
        await run.suspend()
        versions = [place.edit.version for place in await run.places() if place.edit]
        return versions, warnings_of(run)

    return run_virtual(main())


def warnings_of(run):
    return [event.message for event in run.events if event.event == "savepoint.not_kept"]


@pytest.mark.parametrize("store", ["sqlite", "folder", "own"], indirect=True)
def test_the_fourth_edit_removes_the_oldest_and_no_savepoint_of_the_user(store):
    after_edits(store, 0)
    write_savepoint(store, "mine", store.latest("g"))
    assert after_edits(store, 5) == ([6, 5, 4], [])
    assert len(kept_names(store, "g")) == 3
    assert [each.name for each in sw.list_savepoints(store, "g")] == ["mine"]
    assert after_edits(store, 0, go_back=False) == ([], [])
    assert (kept_names(store, "g"), has_savepoint(store, "g", "mine")) == ([], True)


def test_the_next_start_removes_what_is_a_day_old_and_sinks_may_forget_again(store, monkeypatch):
    after_edits(store, 1)
    (kept,) = before_edits.kept_checkpoints(store, "g")
    assert kept.kept_until - kept.taken_at == pytest.approx(24 * 3600, abs=60)
    graph().run_to_end(store=store, resume=True)
    assert has_savepoint(store, "g")
    monkeypatch.setattr(type(before_edits.SYSTEM_CLOCK), "wall", lambda _: kept.kept_until + 1)
    assert before_edits.kept_checkpoints(store, "g") == []
    graph().run_to_end(store=store, resume=True)
    assert not has_savepoint(store, "g")


def test_a_run_that_works_removes_it_at_the_end_of_its_time(store, monkeypatch):
    monkeypatch.setattr(before_edits, "KEPT_SECONDS", 0.2)

    async def main():
        run = graph().start(store=store)
        await run.checkpoint()
        await run.configure(least=1)
        assert run.checkpoints.has_kept()
        await until(lambda: not run.checkpoints.has_kept(), during=run)
        await run.stop()
        assert warnings_of(run) == []

    asyncio.run(main())
    assert kept_names(store, "g") == []


def test_with_go_back_false_nothing_is_kept(store):
    assert after_edits(store, 2, go_back=False) == ([], [])
    assert not has_savepoint(store, "g")


@pytest.mark.parametrize("store", ["sqlite", "folder"], indirect=True)
def test_a_checkpoint_that_is_too_large_is_not_kept_and_an_event_says_so(store):
    versions, (warning,) = after_edits(store, 1, "x" * 1_100_000, go_back="1MB")
    assert (versions, kept_names(store, "g")) == ([], [])
    assert all(part in warning for part in ("least", "1.1 MB", "go_back="))


def test_a_resumed_checkpoint_that_is_too_large_is_not_kept_either(store):
    after_edits(store, 1, "x" * 1_100_000, go_back=False)

    async def main():
        large = graph("x" * 1_100_000)
        run = large.start(large.config_class(least=7), store=store, resume=True, go_back="1MB")
        await run.suspend()
        return warnings_of(run)

    assert "the limit is 1.0 MB" in run_virtual(main())[0]


def test_the_places_wait_for_a_copy_that_is_under_way(store, monkeypatch):
    may_copy = threading.Event()

    def slow(*args, **options):
        may_copy.wait(60)
        return before_edits.copy_checkpoint(*args, **options)

    monkeypatch.setattr("streamweave_lab.engine.checkpoints.writer.copy_checkpoint", slow)

    async def main():
        run = graph().start(store=store)
        await run.checkpoint()
        await run.configure(least=1)
        asyncio.get_running_loop().call_later(0.05, may_copy.set)
        assert len(await run.places()) == 1
        await run.stop()

    asyncio.run(main())


def test_an_older_one_makes_room_and_an_event_says_so(store):
    versions, (warning,) = after_edits(store, 3, "x" * 400_000, go_back="1MB")
    assert versions == [4, 3]
    assert "least: 0 → 1" in warning


def test_an_edit_neither_waits_for_the_copy_nor_fails_with_it(store, monkeypatch):
    may_fail = threading.Event()

    def stuck(*_, **__):
        may_fail.wait(60)
        raise OSError("the disk is full")

    monkeypatch.setattr("streamweave_lab.engine.checkpoints.writer.copy_checkpoint", stuck)

    async def main():
        run = graph().start(store=store)
        await run.checkpoint()
        assert (await run.configure(least=1)).applied
        assert (await run.checkpoint()).committed
        assert warnings_of(run) == []
        may_fail.set()
        (warning,) = await until(lambda: warnings_of(run), during=run)
        assert "the disk is full" in warning
        await run.stop()

    asyncio.run(main())


def test_a_start_that_changes_nothing_and_a_refused_change_keep_nothing(store):
    after_edits(store, 0)

    async def main():
        run = graph().start(store=store, resume=True)
        assert not (await run.configure(least="many")).applied
        assert (await run.configure(least=0)).applied
        assert kept_names(store, "g") == []
        await run.configure(least=5)  # before the run's first checkpoint of its own
        await run.rollback()
        await run.stop()
        return [(place.edit.event, place.taken_at) for place in await run.places()]

    resumed = store.latest("g").taken_at
    assert run_virtual(main()) == [("config.rolled_back", resumed), ("config.applied", resumed)]


def test_an_edit_that_crashes_again_and_again_has_one_place_and_ousts_no_other(store):
    after_edits(store, 1)

    async def main():
        seen = []
        for _ in range(3):
            run = graph().start(graph().config_class(least=7), store=store, resume=True)
            await asyncio.sleep(1)
            await run.stop()
            newest, older = await run.places()
            assert newest.edit.at == next(each.at for each in run.events if each.event == "config.differs")
            seen.append((newest.name, older.name))
        return seen

    (names,) = set(run_virtual(main()))
    assert sorted(kept_names(store, "g")) == sorted(names)


def test_a_checkpoint_of_another_store_is_not_taken_for_the_one_with_its_id(store, tmp_path):
    after_edits(store, 0)
    with closing(sw.SqliteStore(tmp_path / "other.db")) as other:
        after_edits(other, 0)
        foreign = other.latest("g")

    async def main():
        run = graph().start(graph().config_class(least=1), store=store, resume=foreign)
        await run.suspend()
        return warnings_of(run)

    assert "another store" in run_virtual(main())[0]


def test_a_copy_that_a_crash_has_left_unlisted_is_deleted(store):
    after_edits(store, 1)
    write_savepoint(store, before_edits.new_name(), store.latest("g"))
    assert after_edits(store, 0)[0] == [2]
    assert len(kept_names(store, "g")) == 1


def test_the_list_of_a_newer_release_is_left_alone(store):
    after_edits(store, 1)
    write_note(store, "g", "edits", {"version": 2})
    graph().run_to_end(store=store, resume=True)
    assert len(kept_names(store, "g")) == 1
    with pytest.raises(StateError, match="newer release"):
        before_edits.kept_checkpoints(store, "g")


def test_the_command_lists_them_apart_from_savepoints(store):
    after_edits(store, 1)
    (name,) = kept_names(store, "g")
    listed = CliRunner().invoke(command, ["checkpoints", "list", str(store.path)]).output
    assert name in listed.partition("kept checkpoint")[2]
    assert name not in CliRunner().invoke(command, ["checkpoints", "list", str(store.path), "--savepoints"]).output


@pytest.mark.parametrize("wrong", ["much", 5, 1.5])
def test_a_wrong_size_is_refused(wrong, store):
    with pytest.raises(ValueError, match="go_back= needs False, or a size"):
        graph().start(store=store, go_back=wrong)


def test_a_size_needs_a_store():
    with pytest.raises(ValueError, match="go_back= needs a store"):
        graph().start(go_back="5MB")
