"""PostgresTable in databases as they are: with roles, views, triggers, maintenance and broken connections."""

from __future__ import annotations

import re
import signal
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from typing import Any
from uuid import uuid4

import psycopg
import pytest

from streamweave_lab import Graph, Replay, SqliteStore
from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors import PostgresTable
from streamweave_lab.errors import RunFailedError
from streamweave_lab.state.stores.postgres.session import PostgresSession, UnknownOutcomeError
from tests.connectors.on_worker import OnWorker, numbered
from tests.connectors.tables import Table, checkpoint, warnings_of
from tests.postgres import Server

NewStore = Callable[[], SqliteStore]

ROUTE = """CREATE TABLE t (n int); CREATE TABLE child () INHERITS (t);
    CREATE FUNCTION route() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN INSERT INTO child VALUES (new.*); RETURN NULL; END $$;
    CREATE TRIGGER route BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION route()"""
TOUCH = """CREATE TABLE t (n int); CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN UPDATE t SET n = n; RETURN NULL; END $$;
    CREATE TRIGGER touch AFTER INSERT ON t EXECUTE FUNCTION touch()"""
VIEW = "CREATE TABLE u (n int); CREATE VIEW t AS SELECT * FROM u"
RULE = """CREATE TABLE t (n int); CREATE TABLE u () INHERITS (t);
    CREATE RULE r AS ON INSERT TO t DO INSTEAD INSERT INTO u VALUES (new.n)"""


@pytest.fixture
def table(postgres: str) -> Table:
    return Table(PostgresTable, postgres)


@pytest.fixture
def new_store(tmp_path: Path) -> NewStore:
    return lambda: SqliteStore(tmp_path / f"{uuid4().hex}.db")


def new_role(table: Table, on_schema: str = "USAGE", on_table: str = "") -> Table:
    """Return the table as a new role sees it."""
    role, ((schema,),) = f"role_{uuid4().hex}", table.execute("SELECT current_schema")
    table.execute(f"CREATE ROLE {role}; GRANT {on_schema} ON SCHEMA {schema} TO {role}")
    if on_table:
        table.execute(f"GRANT {on_table} ON t TO {role}")
    return Table(PostgresTable, f"{table.where}%20-crole%3D{role}")


def run(sink: Any, **how: Any) -> None:
    Graph("g", Replay("items", numbered(3)) >> sink).run_to_end(**how)


def broken_off_and_resumed(table: Table, between: Callable[[], object] = bool) -> list[str]:
    """Write the numbers 0 to 3, with a resume that must take 2 and 3 back. Return its warnings."""
    drive = table.driven(mode="append")
    state = checkpoint(drive.batch(numbered(2)))
    drive.batch(numbered(2, 4)).finish()
    between()
    return warnings_of(table.driven(state=state).batch(numbered(2, 4)).finish())


# --- Rights and bookkeeping ---


@pytest.mark.parametrize(
    ("key", "has_store", "rights"), [(None, False, "INSERT"), ("n", True, "SELECT, INSERT, UPDATE")]
)
def test_a_run_without_a_store_or_with_a_key_needs_no_bookkeeping(
    table: Table, new_store: NewStore, key: str | None, has_store: bool, rights: str
) -> None:
    table.execute("CREATE TABLE t (n int UNIQUE)")
    run(new_role(table, on_table=rights).sink(key=key, mode="append"), store=new_store() if has_store else None)
    assert (table.all_tables(), table.numbers()) == (["t"], [0, 1, 2])


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("how", ["plain", "store", "shards"])
@pytest.mark.parametrize("options", [{}, {"key": "n"}, {"mode": "replace"}])
@pytest.mark.parametrize("has_bookkeeping", [False, True])
def test_missing_rights_are_named_at_the_start_as_the_grants_that_help(
    table: Table, new_store: NewStore, how: str, options: Any, has_bookkeeping: bool
) -> None:
    def ways() -> dict[str, Any]:
        return {"plain": {}, "store": {"store": new_store()}, "shards": {"shards": 2}}[how]

    table.execute("CREATE TABLE t (id serial, n int UNIQUE)")
    if has_bookkeeping:
        run(table.sink(["n"], **options), **ways())
        table.execute("DELETE FROM t")
    sink, before = new_role(table).sink(["n"], **options), table.all_tables()
    with pytest.raises(RunFailedError, match="lacks rights") as caught:
        run(sink, **ways())
    assert table.all_tables() == before
    grants = re.findall("GRANT .*?;", str(caught.value))
    assert any("DELETE" in grant and '."t" ' in grant for grant in grants) == (
        "mode" in options or (how == "store" and not options)
    )
    table.execute("".join(grants))
    run(sink, **ways())
    assert table.numbers() == [0, 1, 2]


def test_bookkeeping_is_in_the_schema_of_the_table_and_can_be_replicated(
    table: Table, new_store: NewStore, postgres_server: Server
) -> None:
    ((schema,),) = table.execute("SELECT current_schema")
    elsewhere = Table(PostgresTable, postgres_server.new_schema())
    for how in ({"store": new_store()}, {"shards": 2}):
        run(PostgresTable("sink", elsewhere.where, f"{schema}.t", mode="replace"), **how)
    with_keys = "SELECT count(*) FROM pg_constraint WHERE contype = 'p' AND connamespace = current_schema::regnamespace"
    assert (elsewhere.all_tables(), table.execute(with_keys)) == ([], [(len(table.all_tables()) - 1,)])


def test_a_second_role_can_use_the_bookkeeping_that_the_first_has_created(table: Table, new_store: NewStore) -> None:
    table.execute("CREATE TABLE t (n int)")
    first = new_role(table, "USAGE, CREATE", "SELECT, INSERT, DELETE")
    second, third = new_role(table, on_table="SELECT, INSERT, DELETE"), new_role(table, "USAGE, CREATE")
    drive = first.driven()
    state = checkpoint(drive)
    drive.batch(numbered(2)).finish()
    assert warnings_of(second.driven(state=state).batch(numbered(2)).finish()) == []
    run(PostgresTable("sink", third.where, "own"), store=new_store())
    assert table.numbers() == [0, 1]


def test_a_worker_goes_on_counting_where_769be4a_has_counted(table: Table, postgres_server: Server) -> None:
    elsewhere = Table(PostgresTable, postgres_server.new_schema())
    ((schema,),) = table.execute("SELECT current_schema")
    sink = PostgresTable("sink", elsewhere.where, f"{schema}.t")
    first = OnWorker(sink)
    state = first.commit(numbered(3))
    first.finish()
    elsewhere.execute(f"CREATE TABLE _streamweave_commits (LIKE {schema}._streamweave_commits INCLUDING ALL)")
    elsewhere.execute(f"INSERT INTO _streamweave_commits TABLE {schema}._streamweave_commits")
    table.execute("DROP TABLE _streamweave_commits")
    second = OnWorker(sink, state)
    second.commit(numbered(3, 4))
    second.finish()
    assert table.numbers() == [0, 1, 2, 3]


def test_rows_that_a_policy_forbids_leave_by_error_and_the_others_can_be_taken_back(table: Table) -> None:
    table.execute(
        "CREATE TABLE t (n int); ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (n <> 2)"
    )
    role = new_role(table, "USAGE, CREATE", "SELECT, INSERT, DELETE")
    assert (broken_off_and_resumed(role), table.numbers()) == ([], [0, 1, 3])
    assert [failure.item for failure in role.driven(mode="append").batch(numbered(3)).finish().failures] == [{"n": 2}]


# --- Rows that are hard to find again ---


@pytest.mark.parametrize("work", ["VACUUM FULL t", "VACUUM FREEZE t", "CLUSTER t USING backwards"])
def test_maintenance_does_not_keep_a_resume_from_finding_its_rows(table: Table, work: str) -> None:
    table.execute("CREATE TABLE t (n int); CREATE INDEX backwards ON t (n DESC)")
    with psycopg.connect(table.where, autocommit=True) as db:
        assert broken_off_and_resumed(table, lambda: db.execute(work.encode())) == []
    assert table.numbers() == [0, 1, 2, 3]


@pytest.mark.parametrize(
    ("made", "between"),
    [(ROUTE, ""), (TOUCH, ""), (VIEW, ""), (RULE, ""), ("CREATE TABLE t (n int)", "ALTER TABLE t ALTER n TYPE bigint")],
    ids=["routed", "a trigger changes other rows", "a view", "a rule", "rewritten"],
)
def test_a_resume_loses_no_row_and_names_key_if_it_doubles_any(table: Table, made: str, between: str) -> None:
    table.execute(made)
    warnings = broken_off_and_resumed(table, lambda: table.execute(between or "SELECT"))
    assert set(table.numbers()) == {0, 1, 2, 3}
    assert len(table.numbers()) == 4 or "key=" in warnings[0]


# --- Connections that break ---


@pytest.mark.parametrize("has_store", [False, True])
@pytest.mark.parametrize("error", ["pg_terminate_backend(pg_backend_pid())", "deadlock()"])
def test_a_write_is_repeated_after_a_broken_connection_or_a_deadlock(
    table: Table, new_store: NewStore, error: str, has_store: bool
) -> None:
    table.execute(
        f"""CREATE TABLE t (n int); CREATE SEQUENCE calls;
        CREATE FUNCTION deadlock() RETURNS void LANGUAGE plpgsql AS $$ BEGIN RAISE deadlock_detected; END $$;
        CREATE FUNCTION once() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN IF nextval('calls') = 2 THEN PERFORM {error}; END IF; RETURN new; END $$;
        CREATE TRIGGER once BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION once()"""
    )
    run(table.sink(), deterministic=False, store=new_store() if has_store else None)
    assert table.numbers() == [0, 1, 2]


@pytest.mark.parametrize("has_journal", [False, True])
@pytest.mark.parametrize("is_committed", [False, True])
@pytest.mark.parametrize("crashes", [False, True])
def test_rows_whose_commit_got_no_answer_are_there_once_or_reported(
    table: Table, postgres_server: Server, has_journal: bool, is_committed: bool, crashes: bool
) -> None:
    def commit(_session: PostgresSession, connection: Any, **_arguments: int) -> None:
        connection.execute("COMMIT" if is_committed else "ROLLBACK")
        if crashes:
            postgres_server.stop(signal.SIGQUIT)
            postgres_server.start()
        raise UnknownOutcomeError("no answer")

    table.execute("CREATE TABLE t (n int CHECK (n <> 1))")
    drive = table.driven(["n"])
    with closing(drive.node._undoable(drive.node.destination())) as undoable:
        undoable._needs_journal = undoable._can_resume = has_journal
        undoable.begin()
        with pytest.MonkeyPatch.context() as patch, suppress(UnknownOutcomeError):
            patch.setattr(PostgresSession, "_commit", commit)
            undoable.append(Pending("w", True, 0, [(0,), (1,), (2,)], None), lambda: True)
        written = undoable.append(Pending("w", True, 0, [(0,), (1,), (2,), (3,)], None), lambda: True)
    is_unknown = crashes and not has_journal
    assert list(written.refused) == [1]
    assert [event for event, _, _ in drive.events] == ["sink.gap", "sink.rows_repeated"] * is_unknown
    assert table.numbers() == ([0, 0, 2, 2, 3] if is_unknown and is_committed else [0, 2, 3])


def test_rows_of_a_run_that_was_stopped_meanwhile_are_not_committed(table: Table) -> None:
    sink = table.sink({"n": "int"})
    with closing(sink._undoable(sink.destination())) as undoable:
        undoable.begin()
        undoable.append(Pending("w", True, 0, [(0,)], None), lambda: False)
    assert table.numbers() == []
