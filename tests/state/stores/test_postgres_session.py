"""Sessions with PostgreSQL: what they leave behind a pooler, how long they wait, and what their errors mean."""

import pickle
from copy import copy, deepcopy

import psycopg
import pytest

from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.outages import NeverAnsweredError, is_locked_or_away, never_answered, without_waiting
from streamweave_lab.state.stores.postgres.session import PostgresSession, UnknownOutcomeError
from tests.postgres import PASSWORD, Pooler, Server


def error_of(session: PostgresSession) -> StateError:
    with pytest.raises(StateError) as raised, session.writing():
        pass
    return raised.value


def lock_timeout(session: PostgresSession) -> str:
    with session.reading() as db:
        return str(db.execute("SHOW lock_timeout").fetchone()[0])


def test_the_next_client_of_a_pooler_gets_none_of_our_settings(postgres: str) -> None:
    settings = "SELECT pg_backend_pid(), name, setting FROM pg_settings WHERE name <> 'application_name'"
    with Pooler(postgres, size=1) as pooler, psycopg.connect(pooler.url, autocommit=True) as other:
        before = other.execute(settings).fetchall()
        session = PostgresSession(pooler.url)
        with session.writing() as db:
            db.execute("CREATE TABLE sent (n BIGINT)")
            with db.raw.cursor().copy("COPY sent FROM STDIN") as rows:
                rows.write_row([7])
        assert lock_timeout(session) == "30s"
        assert other.execute(settings).fetchall() == before
        assert other.execute("SELECT n FROM sent").fetchall() == [(7,)]


def test_a_session_that_is_not_patient_stays_so_in_copies(postgres: str) -> None:
    session = PostgresSession(postgres, patient=False)
    for each in (session, copy(session), deepcopy(session), pickle.loads(pickle.dumps(session))):
        assert lock_timeout(each) == "1s"
    with without_waiting():
        assert lock_timeout(session) == "20ms"


def test_a_stopped_server_is_away_for_those_that_it_has_answered(postgres: str, postgres_server: Server) -> None:
    session = PostgresSession(postgres, patient=False)
    lock_timeout(session)
    postgres_server.stop()
    try:
        assert is_locked_or_away(error_of(session))
        assert is_locked_or_away(error_of(copy(session)))
        assert isinstance(error_of(PostgresSession(postgres)), NeverAnsweredError)
    finally:
        postgres_server.start()
    assert lock_timeout(session) == "1s"


@pytest.mark.parametrize("way", ["postgres", "pgbouncer"])
@pytest.mark.parametrize(
    ("right", "wrong"), [("pa%2Fss", "x"), ("me:", "you:"), ("/po", "/no"), (":pa%2Fss%40word", "")]
)
def test_a_wrong_password_role_or_database_is_no_outage(
    request: pytest.FixtureRequest, way: str, right: str, wrong: str
) -> None:
    error = error_of(PostgresSession(request.getfixturevalue(way).replace(right, wrong)))
    assert not is_outage(error)
    assert not never_answered(error)


def test_a_pooler_that_allows_no_transactions_is_no_outage(postgres: str) -> None:
    with Pooler(postgres, "statement") as pooler:
        assert not is_outage(error_of(PostgresSession(pooler.url)))


def test_too_many_connections_are_an_outage(postgres: str) -> None:
    with psycopg.connect(postgres, autocommit=True) as db:
        db.execute(f"CREATE ROLE crowded LOGIN PASSWORD '{PASSWORD}' CONNECTION LIMIT 0")
    assert is_locked_or_away(error_of(PostgresSession(postgres.replace("me:", "crowded:"), patient=False)))


def test_a_commit_has_no_known_outcome_if_the_server_goes_away_in_it(postgres: str, postgres_server: Server) -> None:
    def write() -> None:
        with PostgresSession(postgres, patient=False).writing():
            postgres_server.stop()

    try:
        with pytest.raises(UnknownOutcomeError) as raised:
            write()
    finally:
        postgres_server.start()
    assert isinstance(raised.value.__cause__, psycopg.Error)
    assert is_locked_or_away(raised.value)


def test_a_connection_that_is_left_in_the_middle_of_a_statement_is_replaced(postgres: str) -> None:
    def break_off() -> None:
        with session.writing() as db:
            db.raw.pgconn.send_query(b"SELECT 1")  # as if the server had ended during an `executemany`
            raise psycopg.OperationalError("cannot exit pipeline mode while busy")

    session = PostgresSession(postgres)
    with pytest.raises(StateError, match="pipeline"):
        break_off()
    with session.reading() as db:
        assert db.execute("SELECT 2").fetchone() == (2,)
    session.close()
