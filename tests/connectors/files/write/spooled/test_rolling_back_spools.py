"""A rollback to a savepoint removes the later rows of a table sink, whichever of its writers has added them."""

import pytest

from streamweave_lab.connector_base.driver.handover import MOVED
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, root_of
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.spooled import spools
from streamweave_lab.errors import StateError
from tests.connectors.driven import kill
from tests.connectors.files.write.spooled.output import FOREIGN, journal_of
from tests.connectors.on_worker import OnWorker, numbered
from tests.messages import wording

ROLLBACK = 5
"""The generation of the writers that begin after the rollback."""


@pytest.fixture
def with_store(monkeypatch):
    """Have the sinks keep a ledger, as in a run that has a store."""
    monkeypatch.setattr(spools, "may_go_back", lambda _: True)


def line(state, generation):
    return f"{root_of(state['writer'])}_{generation}"


def after(state, generation):
    """Return the state of a new writer that continues the run of `state`."""
    return {MOVED: {"former": [], "refused": [], "line": line(state, generation)}}


def follower(out, state, generation, **settings):
    drive = out.opened(**settings)
    drive.node.restore(after(state, generation))
    return drive


def roll_back(out, state, shard=None, *, keeps_rows=False, reasons=()):
    """Return how many rows were removed, after checking the `reasons` for which others stay."""
    given_up = GivenUp([(shard, state)], [state["writer"]], line(state, ROLLBACK), keeps_rows)
    rows, kept, _ = journal_of(out.opened(mode="append")).take_back(given_up)
    assert kept == [*reasons]
    return rows


def noted(out):
    return [*Ledger(out.path).numbers().values()]


def on_loop(out, saved, written, **limits):
    """Return the state after `saved` rows, of a run that was stopped after `written` rows."""
    drive = out.started(**limits).batch(numbered(saved))
    state = drive.node.snapshot()
    drive.batch(numbered(saved, written)).node.closed()
    return state


def on_worker(out, saved, written, **limits):
    """The same for a worker, which leaves its last spool unfinished."""
    worker = out.worker(**limits)
    state = worker.commit(numbered(saved))
    worker.commit(numbered(saved, written))
    return state


@pytest.mark.usefixtures("with_store")
@pytest.mark.parametrize("run", [on_loop, on_worker])
@pytest.mark.parametrize(
    ("max_rows", "saved", "files"),
    [(None, 0, {}), (None, 2, {0: [0, 1]}), (2, 2, {1: [0, 1]}), (2, 3, {1: [0, 1], 2: [2]})],
)
def test_the_rows_of_the_savepoint_end_in_finished_files_and_later_ones_go(out, run, max_rows, saved, files):
    state = run(out, saved, 7, max_rows=max_rows)
    for rows in (7 - saved, 0):  # a crash may have the rollback repeated
        assert roll_back(out, state) == rows
        assert (out.files(), out.spools(), noted(out)) == (files, {}, [[*files]] if files else [])


@pytest.mark.usefixtures("with_store")
@pytest.mark.parametrize("run", [on_loop, on_worker])
def test_writers_that_began_after_the_savepoint_lose_all_files_and_staged_rows(out, run):
    state = run(out, 1, 2, max_rows=2)
    follower(out, state, 1, max_rows=1).batch(numbered(2, 4)).finish()
    kill(follower(out, state, 2, max_rows=5).batch(numbered(4, 7)))
    assert roll_back(out, state) == 6
    assert (out.files(), out.spools(), noted(out)) == ({1: [0]}, {}, [[1]])


@pytest.mark.usefixtures("with_store")
@pytest.mark.parametrize("is_later", [False, True])
def test_a_worker_that_is_still_alive_adds_nothing_after_the_rollback(out, is_later):
    worker = out.worker()
    state = worker.commit()
    if is_later:
        worker = out.worker(after(state, 1))
        worker.commit()
    assert roll_back(out, state) == 0
    with pytest.raises(StateError, match=wording("a later run has the table file")):
        worker.commit(numbered(1))


@pytest.mark.usefixtures("with_store")
def test_a_rollback_is_not_repeated_after_the_next_writer_has_begun(out):
    state = on_loop(out, 1, 2, max_rows=1)
    follower(out, state, ROLLBACK).batch(numbered(7, 8)).finish()
    assert (roll_back(out, state), out.files()) == (0, {1: [0], 2: [1], 3: [7]})


@pytest.mark.usefixtures("with_store")
def test_the_ledger_is_enough_if_a_crash_has_left_no_counts(out):
    state = on_loop(out, 1, 3, max_rows=1)
    next(out.hidden.glob("*.lines")).unlink()
    assert (roll_back(out, state), out.files()) == (2, {1: [0]})


@pytest.mark.usefixtures("with_store")
@pytest.mark.parametrize(
    ("shard", "has_follower", "is_said"), [(None, False, True), (3, True, True), (3, False, False)]
)
def test_files_that_another_run_has_taken_stay_and_it_is_said_if_they_may_have_later_rows(
    out, shard, has_follower, is_said
):
    state = on_loop(out, 1, 2)
    if has_follower:
        follower(out, state, 1).batch(numbered(2, 3)).finish()
    out.started(mode="append").batch(numbered(7, 8)).finish()
    files = out.files()
    reasons = [f"another run has written to {out.path} since"] * is_said
    assert (roll_back(out, state, shard, reasons=reasons), out.files()) == (0, files)


@pytest.mark.usefixtures("with_store")
def test_the_files_of_shards_that_no_longer_run_go_back_to_their_own_states(out):
    workers = [OnWorker(out.sink().among_shards(frozenset({0, 1})).on_shard(shard)) for shard in (0, 1)]
    states = [(shard, worker.commit([{"n": shard}])) for shard, worker in enumerate(workers)]
    for worker in workers:
        worker.commit(numbered(7, 9))
    given_up = GivenUp(states, [state["writer"] for _, state in states], line(states[0][1], ROLLBACK))
    drive = out.opened(mode="append")
    assert journal_of(drive).take_back(given_up) == TakenBack(4, [])
    assert (out.files(), drive.events) == ({"rows.shard-0.csv": [0], "rows.shard-1.csv": [1]}, [])


@pytest.mark.usefixtures("with_store")
def test_rows_of_the_savepoint_that_a_crash_has_kept_from_the_files_are_written(out):
    worker = out.worker(max_rows=2)
    worker.commit()
    state = worker.saved(numbered(3))
    assert (roll_back(out, state), out.files()) == (0, {1: [0, 1], 2: [2]})


@pytest.mark.usefixtures("with_store")
def test_rows_that_would_not_come_again_stay_and_become_files(out):
    state = on_worker(out, 1, 3, max_rows=2)
    assert roll_back(out, state, keeps_rows=True) == 0
    assert (out.files(), out.spools(), noted(out)) == ({1: [0, 1], 2: [2]}, {}, [[1, 2]])


def test_a_sink_with_other_columns_cannot_go_back(out):
    state = on_loop(out, 1, 2)
    with pytest.raises(StateError, match=wording("a table file resumes with other columns")):
        journal_of(out.opened(columns=["other"])).check_taking_back(state)


@pytest.mark.usefixtures("with_store")
def test_a_file_that_was_taken_away_does_not_hide_later_ones(out):
    state = on_worker(out, 0, 3, max_rows=1)
    out.file(2).unlink()
    assert (roll_back(out, state), out.files()) == (2, {})


@pytest.mark.usefixtures("with_store")
def test_a_later_worker_that_has_finished_no_file_costs_nobody_else_one(out):
    state = on_loop(out, 1, 1)
    worker = out.worker(after(state, 1))
    for n in (1, 2):
        worker.commit([{"n": n}])
    out.put_foreign(2)
    assert (roll_back(out, state), out.files()) == (2, {0: [0], 2: FOREIGN})


@pytest.mark.usefixtures("with_store")
def test_the_ledger_proves_the_files_of_a_release_that_kept_no_other_notes(out):
    on_loop(out, 0, 2, max_rows=1)
    out.forget_notes()
    out.started(mode="replace").batch(numbered(7, 8)).finish()
    assert out.files() == {0: [7]}


# --- The first releases kept no ledger ---


def test_without_a_ledger_the_count_of_a_loop_is_its_last_file(out):
    state = on_loop(out, 1, 4, max_rows=1)
    out.file(3).unlink()
    out.put_foreign(5)
    assert (roll_back(out, state), out.files()) == (2, {1: [0], 5: FOREIGN})


@pytest.mark.parametrize(
    ("max_rows", "commits", "other"),
    [
        (1, 2, 3),  # there are no more files than pieces
        (2, 4, 4),  # they have no gap
        (2, 3, 2),  # they end before the spool
        (None, 2, 1),  # file 0 is the only one
    ],
)
def test_without_a_ledger_the_files_of_a_shard_are_those_that_it_can_have_written(out, max_rows, commits, other):
    worker = out.worker(max_rows=max_rows)
    state = worker.commit()
    for n in range(commits):
        worker.commit([{"n": n}])
    if max_rows is None:
        worker.finish().commit()
    out.put_foreign(other)
    assert (roll_back(out, state), out.files()) == (commits, {other: FOREIGN})


def test_without_a_ledger_a_shard_that_has_written_nothing_has_no_file(out):
    state = out.worker().commit()
    out.put_foreign(0)
    assert (roll_back(out, state), out.files()) == (0, {0: FOREIGN})


def test_without_a_ledger_the_files_of_a_shard_end_before_the_first_of_its_spools(out):
    worker = out.worker(max_rows=2)
    state = worker.commit()
    worker.commit(numbered(3))
    out.spools()[2].with_name(f"{state['writer']}-1.spool").write_bytes(b"0\r\n1\r\n")
    out.put_foreign(1)
    out.forget_notes()
    assert (roll_back(out, state), out.files(), out.spools()) == (3, {1: FOREIGN}, {})
