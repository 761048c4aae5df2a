"""The writer of a run takes the store's lease once, and tells the store what each checkpoint builds on."""

from dataclasses import replace

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter, Cut, StoreWriter
from streamweave_lab.errors import StateError, StoreHeldError, WentBackError
from streamweave_lab.state.savepoints import write_savepoint
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.state.stores.database import PREDECESSORS
from tests.engine.checkpoints.diary import Log, Memory, broken, diary, in_virtual_time, locked, start, unknown
from tests.engine.ticking import ticks
from tests.messages import wording


@pytest.fixture
def writer():
    yield StoreWriter(Memory(), None)
    diary.__init__()


def take(writer):
    writer.take("g", lambda: True)
    return writer


def cut(taken_at):
    return Cut("g", 1, "demand", {}, _encoded=Checkpoint("g", 1, taken_at))


def test_the_lease_is_taken_once_and_is_lost_with_that_of_the_store(writer):
    assert (writer.has_lease, writer.lost, writer.last_bytes) == (False, False, 0)
    take(take(writer)).write(cut(1))
    assert (writer.has_lease, writer.lost, diary.take("lease")) == (True, False, ["lease"])
    writer.store.is_lost = True
    assert writer.lost


@pytest.mark.parametrize("error", [StoreHeldError("another run has it"), locked()])
def test_a_store_that_is_held_or_locked_is_raised_at_the_start(writer, error):
    diary.at("lease", error)
    with pytest.raises(type(error)):
        take(writer)


@pytest.mark.parametrize("error", [broken(), unknown()])
def test_a_run_that_has_ended_does_not_take_a_lease_that_it_could_not_get(writer, error):
    diary.at("lease", error)
    take(writer).leave()
    with pytest.raises(StateError, match=wording("the run ended before it had its lease")):
        writer.write(cut(1))
    assert not writer.store.is_held


def test_a_writer_without_a_store_needs_no_lease_and_saves_whole_states():
    assert (Log().has_lease, Log().takes_pieces, CheckpointWriter.earlier(Log(), "g")) == (True, False, None)


@pytest.mark.parametrize("error", [broken(), OSError("it is broken")])
def test_the_usual_errors_of_a_store_stay_as_they_are(writer, error):
    diary.at("save demand", error)
    with pytest.raises(type(error)) as raised:
        take(writer).write(cut(1))
    assert (raised.value, PREDECESSORS.get()) == (error, ())


def test_a_checkpoint_builds_on_the_last_one_or_on_one_whose_answer_was_lost(writer):
    store = take(writer).store
    writer.write(cut(1))
    diary.at("save demand", locked())
    with pytest.raises(StateError, match="locked"):
        writer.write(cut(2))
    store.saved = [replace(store.saved[0], taken_at=2)]  # it was written all the same, and the first was pruned
    writer.write(cut(3))
    store.saved.pop()
    with pytest.raises(WentBackError):
        writer.write(cut(4))


def test_savepoints_of_other_processes_are_noticed_now_and_then(writer):
    seen = [writer.has_savepoints]
    for committed in (0, 1, 100):
        writer.committed = committed
        take(writer).write(cut(committed))
        seen.append(writer.has_savepoints)
        if not committed:
            write_savepoint(writer.store, "s", writer.store.saved[0])
    assert seen == [True, False, False, True]


def test_a_cut_is_encoded_once_however_often_it_is_written():
    made = Cut("g", 1, "demand", {})
    assert made.encoded() is made.encoded()


@pytest.mark.parametrize("has_config", [False, True])
@in_virtual_time
async def test_a_checkpoint_has_the_positions_of_the_sources_and_the_configuration(has_config):
    class Settings(sw.Config):
        limit: int = 3

    start(ticks(), store=(store := Memory()), config=Settings() if has_config else None)
    [saved] = store.saved
    expected = ({"limit": 3}, Settings().fingerprint()) if has_config else (None, None)
    assert (saved.positions, saved.config, saved.config_sha256) == ({"ticks": 0}, *expected)
