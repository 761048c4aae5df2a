"""A record stays within its size, keeps up with a run that works, and hardly grows while nothing happens."""

import random
from itertools import pairwise
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.recording import recorder, segments
from streamweave_lab.recording.entries import EVENT, HEARTBEAT, MOMENT, RecordEntry
from streamweave_lab.recording.reading import read_from_storage
from streamweave_lab.recording.recorder import Recorder
from streamweave_lab.recording.segments import SegmentLog
from streamweave_lab.state.record_storage import FolderRecordStorage
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.signals.figures import ProcessStatus
from tests.recording.shop import ended, shop

LIMIT = 200_000


def size_of(folder: Path) -> int:
    return sum(page.stat().st_size for page in folder.iterdir())


def write(opened: SegmentLog, at: int, chance: random.Random, kind: bytes = MOMENT) -> None:
    opened.add(
        [
            RecordEntry(kind, at, chance.randbytes(400)),
            RecordEntry.of(HEARTBEAT, at, RunEnd("running", number=opened.run)),
        ]
    )
    opened.make_room()


@pytest.mark.parametrize("kind", [MOMENT, EVENT])
def test_a_long_run_stays_within_the_limit_by_thinning_its_past(tmp_path, kind):
    opened, chance = SegmentLog(FolderRecordStorage(tmp_path), "shop", LIMIT), random.Random(1)
    for at in range(1500):
        write(opened, at, chance, kind)
        assert at % 10 or size_of(tmp_path) <= LIMIT
    (run,) = read_from_storage(FolderRecordStorage(tmp_path), "shop").runs
    times = [entry.at for entry in run._entries if entry.kind == kind]
    assert (times == sorted(times), times[0] < 100, times[-30:]) == (True, True, list(range(1470, 1500)))


def test_many_short_runs_stay_within_the_limit_and_the_number_of_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(segments, "MAX_RUNS", 30)
    chance = random.Random(1)
    for _ in range(40):
        opened = SegmentLog(FolderRecordStorage(tmp_path), "shop", 20_000)
        for at in range(3):
            write(opened, at, chance)
        opened.delete_old_runs(0)
        assert size_of(tmp_path) <= 20_000
    numbers = [run.end.number for run in read_from_storage(FolderRecordStorage(tmp_path), "shop").runs]
    assert (len(numbers) <= 30, numbers[-1]) == (True, 40)


def test_a_smaller_size_shrinks_the_record_at_the_next_start(any_store):
    shop().run_to_end(store=any_store, record=False)
    opened, chance = SegmentLog(storage := any_store.record_shelf(), "shop", 1_000_000), random.Random(1)
    for at in range(20):
        opened.add([RecordEntry(MOMENT, at, chance.randbytes(1000)) for _ in range(10)])
    ended(shop(), any_store, record="100kB")
    assert sum(storage.sizes().values()) <= 100_000
    storage.close()
    assert sw.read_record(any_store).runs[-1].end.how == "finished"


class Writes(list):
    """Stands in for a Writer, and notes the time and the number of moments of each write."""

    def add(self, entries, pulse):
        self.append((recorder.SYSTEM_CLOCK.now(), sum(entry.kind == MOMENT for entry in entries)))


def writes_of(monkeypatch, status_at, seconds):
    """Return what a recorder writes if it looks once a second."""
    clock = VirtualClock()
    clock.used_by_thread = recorder.SYSTEM_CLOCK.used_by_thread  # the thread of an earlier test's run may still wake up
    monkeypatch.setattr(recorder, "SYSTEM_CLOCK", clock)
    monkeypatch.setattr(Recorder, "_sample_until_over", lambda _: iter(()))
    monkeypatch.setattr(recorder, "this_process", lambda: ProcessStatus("here:1", 1000, 0.0))
    looking = Recorder(lambda: status_at(int(clock.now())))
    looking.writer = writes = Writes()
    looking.begin(writes=True)
    for second in range(1, seconds):
        clock.move_to(second)
        looking.sample()
    return writes


@pytest.fixture(scope="module")
def after():
    """Return the Status of a run that works, after so many items."""
    status = shop({"price": 1}).run_to_end().status()

    def changed(items):
        nodes = tuple(node.model_copy(update={"items_in": {"in": items}}) for node in status.nodes)
        return status.model_copy(update={"state": "running", "ended_at": None, "nodes": nodes})

    return changed


def test_the_record_of_a_run_that_works_is_less_than_five_seconds_behind(monkeypatch, after):
    writes = writes_of(monkeypatch, after, 60)
    assert max(later - earlier for (earlier, _), (later, _) in pairwise(writes)) < 5
    assert sum(moments for _, moments in writes) > 55


def test_the_end_is_written_at_once_if_a_regular_look_finds_it_first(monkeypatch, after):
    writes = writes_of(monkeypatch, lambda s: after(s).model_copy(update={"state": "failed"}) if s else after(s), 2)
    assert writes == [(0, 1), (1, 1)]


def test_an_idle_run_writes_no_figures_and_a_sign_of_life_once_a_minute(monkeypatch, after):
    writes = writes_of(monkeypatch, lambda second: after(second >= 600), 601)
    idle = [moments for at, moments in writes if 5 < at < 600]
    assert idle == [0] * 10
    assert writes[-1] == (600, 2)  # the last idle moment, and the one with the item
