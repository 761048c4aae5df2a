"""A record that is damaged, or cannot be written, never harms the run."""

import asyncio
import errno
import random
import shutil
import threading
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.events import recording as recorded
from streamweave_lab.errors import StateError
from streamweave_lab.recording import writer
from streamweave_lab.state.lease import Lease
from streamweave_lab.state.record_storage import FolderRecordStorage
from tests.recording.shop import Quiet, ended, endless, events, pages, shop
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("hurried")


async def work(run, items=3):
    """Let some items pass, one after the other."""
    for _ in range(items):
        Quiet.waiting.append(1)
        await until(lambda: not Quiet.waiting)


def test_a_torn_last_write_costs_only_that_write(store):
    ended(shop({"price": 1}), store)
    (page,) = pages(store)
    page.write_bytes(page.read_bytes()[:-10])
    record = sw.read_record(store)
    assert (record.runs[0].end.how, len(record.problems)) == ("killed", 1)
    assert record.runs[0].last_status().node("out").items_in == {"in": 1}
    ended(shop(), store)
    assert [run.end.how for run in sw.read_record(store).runs] == ["killed", "finished"]


def test_damage_anywhere_is_reported_and_the_rest_is_read(store):
    ended(shop({}), store)
    (page,) = pages(store)
    whole, chance = page.read_bytes(), random.Random(1)
    for place in chance.sample(range(len(whole)), 40):
        page.write_bytes(whole[:place] + bytes([whole[place] ^ 0xFF]) + whole[place + 1 :])
        record = sw.read_record(store)
        assert record.problems
        assert record.runs[0].last_status().graph == "shop"


def test_a_record_of_nonsense_or_of_a_newer_release_does_not_disturb_the_next_run(store):
    ended(shop({}), store)
    (page,) = pages(store)
    page.write_bytes(random.Random(1).randbytes(5000))
    page.with_name(page.name.replace("000001-0.v1", "000002-0.v2")).write_bytes(b"from the future")
    with pytest.raises(StateError, match="newer release"):
        sw.read_record(store)
    status = ended(shop({"price": 1}), store).status()
    assert (status.state, status.previous_run) == ("stopped", None)
    assert [run.end.number for run in sw.read_record(store).runs] == [2]


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EROFS])
def test_a_disk_that_refuses_is_reported_once_and_the_record_catches_up_later(store, monkeypatch, number):
    attempts = []

    def refuse(*_):
        attempts.append(1)
        raise OSError(number, "refused")

    async def main():
        with monkeypatch.context() as broken:
            broken.setattr(FolderRecordStorage, "append", refuse)
            run = endless().start(store=store)
            await work(run)
            await until(lambda: len(attempts) > 3)
            await until(lambda: run.status().ready)  # it is not ready just after the machine has stood still
        await run.drain()
        return run

    run = asyncio.run(main())
    assert (len(events(run, "record.failed")), run["out"].count) == (1, 3)
    (kept,) = sw.read_record(store).runs
    assert kept.end.how == "drained"
    assert {"run.started", "record.failed"} <= {event.event for event in kept.events}


def test_a_file_in_the_place_of_the_record_is_reported(store):
    Path(str(store.record_shelf())).write_text("in the way")
    run = ended(shop({"price": 1}), store)
    (warning,) = events(run, "record.failed")
    assert (run["out"].count, str(store.record_shelf()) in warning.message) == (1, True)


def test_the_last_room_on_a_disk_is_left_to_the_checkpoints(store, monkeypatch):
    monkeypatch.setattr(FolderRecordStorage, "free_bytes", lambda _: 1000)
    (warning,) = events(ended(shop(), store), "record.failed")
    assert "left to the checkpoints" in warning.message


@pytest.mark.parametrize("method", ["sizes", "append"])
def test_a_storage_that_hangs_holds_up_neither_the_loop_nor_items_nor_the_end(store, monkeypatch, method):
    answer, threads, real = threading.Event(), set(), getattr(FolderRecordStorage, method)

    def hang(*given):
        threads.add(threading.current_thread())
        answer.wait(60)
        return real(*given)

    async def main():
        run = endless().start(store=store)
        await work(run)
        await until(lambda: threads and events(run, "record.failed"))
        assert (await run.drain()).complete
        return run

    monkeypatch.setattr(FolderRecordStorage, method, hang)
    monkeypatch.setattr(recorded, "FIRST_SECONDS", 0.0)
    monkeypatch.setattr(writer, "HANG_SECONDS", 0.1)
    try:
        run = asyncio.run(main())
    finally:
        answer.set()
    (warning,) = events(run, "record.failed")
    assert ("has not answered" in warning.message, run["out"].count) == (True, 3)
    (thread,) = threads - {threading.main_thread()}
    assert threads == {thread}
    thread.join(60)


def test_a_record_that_is_deleted_during_a_run_goes_on(store):
    async def main():
        run = endless().start(store=store)
        await work(run)
        pages(store)[0].parent.rename(store.path.with_name("moved"))
        await run.drain()

    asyncio.run(main())
    assert sw.read_record(store).runs[0].end.how == "drained"


def test_the_record_of_a_damaged_store_can_be_read(store):
    ended(shop({}), store)
    store.close()
    store.path.write_bytes(b"no database")
    assert sw.read_record(store.path).runs[0].end.how == "failed"


def test_a_copy_of_a_folder_store_has_the_record(tmp_path):
    ended(shop({}), sw.FolderStore(tmp_path / "state"))
    copy = sw.FolderStore(shutil.copytree(tmp_path / "state", tmp_path / "copy"))
    assert copy.graphs() == ("shop",)
    assert ended(shop(), copy).status().previous_run.how == "failed"


def test_a_run_that_has_lost_its_lease_leaves_the_record_of_its_successor_alone(tmp_path):
    store = sw.FolderStore(tmp_path / "state")

    async def main():
        old = endless().start(store=store)
        await work(old)
        for lock in (tmp_path / "state").glob(".held-*"):
            lock.unlink()
        Lease._held.clear()  # as in another process
        await asyncio.to_thread(shop({"price": 1}).run_to_end, deterministic=False, store=store)
        theirs = {page: page.read_bytes() for page in pages(store) if ".000002-" in page.name}
        await work(old)  # it does not know yet
        assert not (await old.checkpoint()).committed
        await work(old)
        await old.stop()
        assert theirs == {page: page.read_bytes() for page in pages(store) if ".000001-" not in page.name} != {}

    asyncio.run(main())
    assert [run.end.how for run in sw.read_record(store).runs] == ["stopped", "finished"]
    assert ended(shop(), store).status().previous_run.how == "finished"
