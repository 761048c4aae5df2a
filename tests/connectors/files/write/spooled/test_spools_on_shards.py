"""On a shard, a table sink places its rows before a checkpoint, and any worker can write them after the commit."""

import pytest

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.driver.handover import MOVED
from streamweave_lab.errors import StateError
from tests.connectors.driven import kill
from tests.connectors.files.write.spooled.output import FOREIGN
from tests.connectors.on_worker import OnWorker, numbered
from tests.messages import wording


class Shard:
    """Calls a `Destination` as its driver does."""

    def __init__(self, out, restored=None, **settings):
        node = out.opened(**settings).node
        self.clock, self.destination = node.clock, node.destination()
        self.first, self.rows = 0, []
        if restored is not None:
            self.destination.restore(restored)
            self.first, self.rows = restored.first, restored.rows

    def saved(self, items=()):
        self.rows = [*self.rows, *map(self.destination.row, items)]
        pending = Pending("writer", self.first > 0, self.first, self.rows, None)
        return pending._replace(layout=self.destination.layout(pending))

    def commit(self, items=()):
        pending = self.saved(items)
        self.destination.write(pending)
        self.first, self.rows = pending.end, []
        return pending

    def finish(self):
        self.destination.end()
        self.commit()


def test_rows_reach_their_files_only_after_the_commit(out):
    shard = Shard(out, max_rows=3)
    shard.saved(numbered(1))
    shard.saved(numbered(1, 4))
    assert (out.files(), out.spools()) == ({}, {})
    shard.commit(numbered(4, 5))
    assert (out.files(), [*out.spools()]) == ({1: [0, 1, 2]}, [2])
    shard.commit(numbered(5, 7))
    shard.finish()
    assert (out.files(), out.spools()) == ({1: [0, 1, 2], 2: [3, 4, 5], 3: [6]}, {})


def test_a_checkpoint_has_only_the_pieces_that_are_not_written_yet(out):
    shard = Shard(out, max_rows=3)
    old = shard.commit(numbered(1))
    shard.commit(numbered(1, 2))
    shard.destination.write(old)
    pieces, _, _, placed = shard.saved(numbered(2, 4)).layout
    assert (pieces, placed) == ([(3, 2, 3, 1, 6, True), (4, 3, 4, 2, 0, False)], 4)


@pytest.mark.parametrize(
    ("settings", "files"), [({"columns": ["n"]}, {0: []}), ({}, {}), ({"columns": ["n"], "max_rows": 2}, {})]
)
def test_without_rows_only_a_sink_with_known_columns_and_no_limit_makes_a_file(out, settings, files):
    shard = Shard(out, **settings)
    shard.commit()
    assert out.files() == {}
    shard.finish()
    shard.commit()
    assert out.files() == files


def test_a_commit_is_due_when_the_first_row_of_a_file_has_waited_for_max_seconds(out):
    shard = Shard(out, max_seconds=10)
    shard.clock.move_to(100)
    shard.commit(numbered(1))
    for now, is_due, files in ((109.5, False, {}), (110, True, {1: [0]}), (500, False, {1: [0]})):
        shard.clock.move_to(now)
        assert shard.destination.is_commit_due() is is_due
        shard.commit()
        assert out.files() == files


def test_asking_for_a_due_commit_does_not_choose_a_number_before_former_writers_have_ended(out):
    shard = Shard(out, mode="append")
    assert not shard.destination.is_commit_due()
    out.started().batch(numbered(1)).finish()
    shard.commit(numbered(1, 2))
    shard.finish()
    assert out.files() == {0: [0], 1: [1]}


def test_the_number_of_a_file_does_not_count_as_written_pieces(out):
    out.started(max_rows=1).batch(numbered(2)).finish()
    Shard(out, mode="append", max_rows=1).commit(numbered(2, 4))
    assert out.files() == {1: [0], 2: [1], 3: [2], 4: [3]}


@pytest.mark.parametrize("step", ["sync spool", "sync draft", "rename draft", "sync folder", "remove spool"])
def test_the_next_worker_completes_a_commit_that_was_cut_short(out, disk, step):
    first = Shard(out, max_rows=2)
    first.commit(numbered(1))
    pending = first.saved(numbered(1, 3))
    disk.fail_once(step)
    with pytest.raises(OSError, match="Input/output error"):
        first.destination.write(pending)
    second = Shard(out, pending, max_rows=2)
    second.commit()
    assert out.file(1).read_bytes() == b"n\r\n0\r\n1\r\n"
    second.commit(numbered(3, 5))
    second.finish()
    assert (out.files(), out.spools()) == ({1: [0, 1], 2: [2, 3], 3: [4]}, {})


def test_a_worker_that_does_not_know_that_its_writer_has_begun_keeps_the_staged_rows(out):
    first = Shard(out)
    pending = first.saved(numbered(2))
    first.destination.write(pending)
    second = Shard(out, pending)
    second.commit()
    second.finish()
    assert out.files() == {0: [0, 1]}


def test_a_repeated_commit_does_not_bring_back_a_file_that_was_taken_away(out):
    shard = Shard(out, max_rows=2)
    commits = [shard.commit([item]) for item in numbered(2)]
    out.file(1).unlink()
    for pending in commits:
        Shard(out, pending, max_rows=2).destination.write(pending)
        assert (out.files(), out.spools()) == ({}, {})


@pytest.mark.parametrize("step", ["sync spool", "sync draft", "rename draft"])
def test_a_worker_that_wakes_up_while_it_makes_a_file_leaves_that_to_its_successor(out, disk, step):
    def take_over():
        Shard(out, pending, max_rows=2).commit()
        out.file(1).rename(out.path.with_name("rows-taken.csv"))

    stale = Shard(out, max_rows=2)
    pending = stale.saved(numbered(2))
    disk.before[step] = take_over
    stale.destination.write(pending)
    assert (out.files(), out.spools(), [*out.hidden.glob("*.draft")]) == ({"rows-taken.csv": [0, 1]}, {}, [])


def test_a_file_that_another_worker_has_just_counted_is_not_made_again(out, disk):
    shard = Shard(out, max_rows=2)
    disk.before["sync draft"] = lambda: shard.destination.spools.counts.raise_to("writer", 1)
    shard.commit(numbered(2))
    assert out.files() == {}


def test_rows_that_are_missing_in_a_spool_are_an_error(out):
    shard = Shard(out)
    shard.commit(numbered(2))
    (spool := out.spools()[0]).unlink()
    with pytest.raises(StateError, match=wording("rows are missing in a spool", spool=spool)):
        shard.commit(numbered(2, 3))


@pytest.mark.parametrize("is_same_worker", [True, False])
def test_a_writer_that_has_begun_does_not_replace_the_files_of_a_later_run(out, is_same_worker):
    shard = Shard(out, mode="replace")
    pending = shard.commit(numbered(1))
    out.started(mode="replace").batch(numbered(7, 8)).finish()
    if not is_same_worker:
        shard, pending = Shard(out, pending, mode="replace"), pending._replace(begun=True)
    with pytest.raises(StateError, match=wording("a later run has the table file")):
        shard.destination.write(pending)
    assert out.files() == {0: [7]}


def test_the_files_show_that_a_store_has_lost_later_checkpoints(out):
    shard = Shard(out)
    empty = shard.saved()
    assert not shard.destination.is_ahead_of(empty)
    last = shard.commit(numbered(1))
    assert [shard.destination.is_ahead_of(each) for each in (empty, last)] == [True, False]


def test_a_worker_with_other_columns_cannot_continue(out):
    pending = Shard(out).commit(numbered(1))
    with pytest.raises(StateError, match=wording("a table file resumes with other columns")):
        Shard(out, pending, columns=["other"])


def test_staged_rows_hinder_a_new_run_but_not_a_sink_that_takes_them_over(out):
    kill(out.started().batch(numbered(1)))
    with pytest.raises(FileExistsError, match=wording("rows are left in a spool")):
        out.worker().node.destination().check()
    node = out.opened().node
    node.restore({MOVED: {"former": [], "refused": []}})
    node.destination().check()


def test_a_file_that_takes_the_name_of_a_shards_file_before_its_end_stays(out):
    worker = OnWorker(out.sink().among_shards(frozenset({0, 1})).on_shard(1))
    writer = worker.commit(numbered(1))["writer"]
    out.path.with_name("rows.shard-1.csv").write_bytes(b"n\r\n-1\r\n")
    worker.finish().commit()
    assert out.files() == {"rows.shard-1.csv": FOREIGN, f"rows.shard-1-000000-{writer[:8]}.csv": [0]}
