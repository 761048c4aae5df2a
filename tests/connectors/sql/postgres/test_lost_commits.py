"""A PostgresTable writes rows again that its server has lost, and not those whose commit only got no answer."""

import pytest

from streamweave_lab.connector_base.destination import Written
from streamweave_lab.connectors.sql.postgres import recent_writes
from streamweave_lab.errors import StoreHeldError, WentBackError
from streamweave_lab.state.stores.postgres.session import PostgresSession, UnknownOutcomeError
from tests.messages import wording

NOT_ONE = {"n": "int CONSTRAINT not_one CHECK (n <> 1)"}
ALLOW_ONE = "ALTER TABLE t DROP CONSTRAINT not_one"


def rewritten(rows):
    return "sink.rows_rewritten", wording("lost rows are written again", rows=rows)


def rewritten_except(rows, refused):
    return "sink.rows_rewritten", wording("lost rows are written again, but some refused", rows=rows, refused=refused)


def lacks(rows):
    return wording("table t of PostgreSQL lacks rows", rows=rows)


def large(n):
    """Return an item of which the memory of `little_memory` holds two."""
    return {"n": n, "text": "x" * 10_000}


@pytest.fixture
def little_memory(monkeypatch):
    monkeypatch.setattr(recent_writes, "MAX_BYTES", 21_000)


# --- A failover, on one loop ---


@pytest.mark.parametrize("then", ["append", "checkpoint"])
def test_lost_rows_are_written_again_once_and_under_their_own_checkpoints(schema, then):
    run = schema.loop().begin()
    run.append(0)
    replica = schema.backup()
    mark = run.checkpoint(1, 2)
    run.append(3)
    schema.fail_over(replica)
    if then == "checkpoint":
        run.checkpoint()
    assert run.append(4) == Written({}, [])
    assert (run.said, schema.numbers()) == ([rewritten("3 rows")], [0, 1, 2, 3, 4])
    assert (schema.loop().resume(mark), schema.numbers()) == (2, [0, 1, 2])


def test_refused_rows_do_not_come_back_and_new_refusals_are_counted(schema):
    run = schema.loop(NOT_ONE).begin()
    replica = schema.backup()
    assert [*run.append(0, 1, 2).refused] == [1]
    schema.fail_over(replica)
    schema.execute(f"{ALLOW_ONE}, ADD CHECK (n <> 2)")
    run.checkpoint()
    assert (run.said, schema.numbers()) == ([rewritten_except("3 rows", 1)], [0])


def test_rows_with_a_key_are_written_again_after_a_restore_without_a_crash(schema):
    run = schema.loop(key="n").begin()
    run.append(0)
    backup = schema.backup()
    run.append(1)
    schema.restore(backup)
    run.checkpoint()
    assert (run.said, schema.numbers()) == ([rewritten("1 row")], [0, 1])


def test_old_rows_that_a_failover_has_brought_back_are_replaced_again(schema):
    schema.execute("CREATE TABLE t AS SELECT -1 AS n")
    run = schema.loop(mode="replace").begin()
    replica = schema.backup()
    run.append(0)
    schema.fail_over(replica)
    run.append(1)
    assert (run.said, schema.numbers()) == ([rewritten("1 row")], [0, 1])


def test_a_crash_that_loses_nothing_is_not_reported(schema):
    run = schema.loop().begin()
    run.append(0)
    schema.crash()
    run.checkpoint(1)
    assert (run.said, schema.numbers()) == ([], [0, 1])


def test_an_emptied_journal_does_not_make_the_run_repeat_its_rows(schema):
    run = schema.loop().begin()
    run.append(0, 1)
    schema.execute("DELETE FROM _streamweave_runs")
    assert run.append(2).warnings == [lacks(2)]
    assert (run.said, schema.numbers()) == ([], [0, 1, 2])


@pytest.mark.parametrize("lost", [[large(1), large(2), large(3)], [large(1), large(2), large("3" * 30_000)]])
def test_a_run_fails_if_more_rows_are_lost_than_it_keeps(schema, little_memory, lost):
    run = schema.loop({"n": "text", "text": "text"}).begin()
    run.append(large(0))
    replica = schema.backup()
    for item in lost:
        run.append(item)
    schema.fail_over(replica)
    with pytest.raises(WentBackError, match=wording("a table has lost more rows than are kept")):
        run.checkpoint()
    assert schema.numbers() == ["0"]


@pytest.mark.parametrize("has_journal", [False, True])
def test_a_run_fails_if_its_start_is_lost(schema, has_journal):
    if has_journal:
        schema.loop().begin()
    replica = schema.backup()
    run = schema.loop().begin()
    schema.fail_over(replica)
    with pytest.raises(WentBackError, match=wording("a table has lost the start of the run")):
        run.append(0)


def test_a_run_that_was_taken_over_is_not_told_of_a_failover(schema):
    run = schema.loop().begin()
    schema.loop().resume(run.checkpoint())
    with pytest.raises(StoreHeldError):
        run.checkpoint()


def test_a_run_without_a_store_reports_each_crash_once_and_also_one_after_its_last_row(schema):
    run = schema.loop(has_store=False).begin()
    run.append(0)
    schema.crash()
    run.append(1)
    run.append(2)
    assert run.said == [("sink.gap", wording("rows may be missing after a failover"))]
    schema.crash()
    run.undoable.finish()
    assert (run.events, schema.numbers(), schema.tables()) == (["sink.gap"] * 2, [0, 1, 2], ["t"])


# --- A failover, on a shard ---


def test_a_shard_writes_lost_rows_again_before_its_next_ones(schema):
    shard = schema.shard(NOT_ONE)
    shard.write(0, 0)
    replica = schema.backup()
    shard.write(1, 1, 2)
    shard.write(3, 3, 4)
    shard.write(5, 5)
    schema.fail_over(replica)
    schema.execute(f"{ALLOW_ONE}, ADD CHECK (n <> 2)")
    assert shard.write(5, 5, 6) == Written({}, [])
    assert (shard.said, schema.numbers()) == ([rewritten_except("4 rows", 1)], [0, 3, 4, 5, 6])


def test_a_shard_counts_only_the_lost_part_of_a_write(schema):
    schema.shard().write(0, 0)
    replica = schema.backup()
    shard = schema.shard()
    shard.write(0, 0, 1, 2)
    schema.fail_over(replica)
    shard.write(3)
    assert (shard.said, schema.numbers()) == ([rewritten("2 rows")], [0, 1, 2])


def test_a_shard_reports_the_lost_rows_that_it_no_longer_has_and_idle_commits_push_out_none(schema, little_memory):
    shard = schema.shard()
    shard.write(0, large(0))
    replica = schema.backup()
    for n in (1, 2, 3):
        shard.write(n, large(n))
    for _ in range(6):
        shard.write(4)
    schema.fail_over(replica)
    assert shard.write(4).warnings == []
    assert (shard.said, schema.numbers()) == ([("sink.file_changed", lacks(1)), rewritten("2 rows")], [0, 2, 3])


# --- A commit without an answer ---


def append_without_an_answer(run, *values, ending):
    """Let the server get `ending` instead of the commit. With None it gets nothing, and the connection is returned."""
    connections = []

    def commit(session, connection, **_):
        connections.append(connection)
        if ending is None:  # the session forgets the connection, but the server has not noticed that yet
            session._open = session._close_connection = None
        else:
            connection.execute(ending)
        raise UnknownOutcomeError("no answer")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(PostgresSession, "_commit", commit)
        with pytest.raises(UnknownOutcomeError):
            run.append(*values)
    return connections[0]


@pytest.mark.parametrize("has_store", [False, True])
@pytest.mark.parametrize(("ending", "refused", "rows"), [("COMMIT", [1], [0, 2, 3]), ("ROLLBACK", [], [0, 1, 2, 3])])
def test_the_rows_and_refusals_of_an_unanswered_commit_count_only_if_it_was_made(
    schema, has_store, ending, refused, rows
):
    run = schema.loop(NOT_ONE, has_store=has_store).begin()
    append_without_an_answer(run, 0, 1, ending=ending)
    schema.execute(ALLOW_ONE)
    assert [*run.append(0, 1, 2).refused] == refused
    assert run.append(3) == Written({}, [])
    assert (run.said, schema.numbers()) == ([], rows)


@pytest.mark.parametrize("has_store", [False, True])
@pytest.mark.parametrize("ending", ["COMMIT", "ROLLBACK"])
def test_old_rows_are_replaced_once_whatever_became_of_an_unanswered_commit(schema, has_store, ending):
    schema.execute("CREATE TABLE t AS SELECT -1 AS n")
    run = schema.loop(mode="replace", has_store=has_store).begin()
    append_without_an_answer(run, 0, ending=ending)
    run.append(0)
    run.append(1)
    assert schema.numbers() == [0, 1]


def test_the_journal_keeps_a_repeated_write_from_doubling_rows_whatever_has_interrupted_it(schema):
    run = schema.loop().begin()
    run.append(0, 1)
    run.written = 0
    assert (run.append(0, 1, 2), schema.numbers()) == (Written({}, []), [0, 1, 2])


def test_a_second_unanswered_commit_does_not_repeat_the_rows_of_the_first(schema):
    run = schema.loop({"n": "int"}, has_store=False).begin()
    append_without_an_answer(run, 0, 1, ending="COMMIT")
    append_without_an_answer(run, 0, 1, 2, ending="ROLLBACK")
    run.append(0, 1, 2)
    assert (run.said, schema.numbers()) == ([], [0, 1, 2])


def test_a_commit_that_has_not_ended_is_waited_for(schema):
    run = schema.loop({"n": "int"}, has_store=False).begin()
    with append_without_an_answer(run, 0, ending=None) as connection:
        with pytest.raises(TimeoutError, match=wording("the last commit has not ended")) as caught:
            run.append(0)
        connection.execute("COMMIT")
    assert run.undoable.may_pass(caught.value)
    run.append(0)
    assert schema.numbers() == [0]


@pytest.mark.parametrize("key", [None, "n"])
def test_rows_are_written_again_if_a_failover_hides_the_outcome_and_only_a_key_makes_that_harmless(schema, key):
    run = schema.loop(key=key, has_store=False).begin()
    run.append(0)
    replica = schema.backup()
    for _ in range(2):  # the second attempt finds nothing left to write
        append_without_an_answer(run, 1, 2, ending="COMMIT")
    schema.fail_over(replica)
    run.append(1, 2)
    repeated = [] if key else [("sink.rows_repeated", wording("the outcome of a commit is unknown"))]
    assert (run.events[0], run.said[1:], schema.numbers()) == ("sink.gap", repeated, [0, 1, 2])


def test_a_stopped_run_commits_no_rows_but_learns_of_the_refused_ones(schema):
    run = schema.loop(NOT_ONE).begin()
    replica = schema.backup()
    assert [*run.append(0, 1, is_wanted=lambda: False).refused] == [1]
    assert schema.numbers() == []
    schema.fail_over(replica)
    run.checkpoint()
    assert (run.said, schema.numbers()) == ([], [])
