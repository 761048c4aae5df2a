"""A schema with a table t, and the two objects that write there, called as their drivers call them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import Any
from uuid import uuid4

import psycopg
import pytest

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, next_line
from streamweave_lab.connectors import PostgresTable
from streamweave_lab.errors import StateError
from streamweave_lab.state.committing import CommitLink
from streamweave_lab.state.outages import may_pass
from streamweave_lab.state.stores.postgres import session

WRITER = "a" * 32


def as_items(values: Any) -> list[Any]:
    return [value if isinstance(value, dict) else {"n": value} for value in values]


class Writing:
    """A sink's destination and its Undoable. `said` has the event and text of each warning."""

    def __init__(self, sink: PostgresTable, *, has_store: bool, has_savepoints: bool) -> None:
        self.said: list[tuple[str, str]] = []
        sink.tell = lambda event, text, level: self.said.append((event, text))
        sink._link = CommitLink(None, None, None, has_store, 1.0, None, lambda: has_savepoints)
        self.destination = sink.destination()
        self.undoable = sink._undoable(self.destination)

    @property
    def events(self) -> list[str]:
        return [event for event, _ in self.said]

    def rows(self, values: Any) -> list[Any]:
        return [self.destination.row(item) for item in as_items(values)]


class Loop(Writing):
    """The sink in a run on one event loop. A value that is not a dict stands for {"n": value}."""

    written = 0

    def begin(self) -> Loop:
        self.undoable.check(None)
        self.undoable.begin()
        return self

    def resume(self, mark: Any, *, keep: bool = False) -> int:
        self.undoable.check(mark)
        if gone := self.undoable.rows_gone(mark):
            self.said.append(("gone", gone.why))
        return self.undoable.go_back(mark, keep=keep)

    def append(self, *values: Any, is_wanted: Callable[[], bool] = lambda: True) -> Written:
        """Write the next rows. After an error, the next call has the same row numbers."""
        written = self.undoable.append(Pending(WRITER, True, self.written, self.rows(values), None), is_wanted)
        self.written += len(values)
        return written

    def checkpoint(self, *values: Any) -> Any:
        if values:
            self.append(*values)
        mark = self.undoable.mark()
        self.undoable.sync()
        return mark


class Shard(Writing):
    """The sink on a shard."""

    def write(self, first: int, *values: Any, writer: str = WRITER) -> Written:
        rows = self.rows(values)
        return self.destination.write(Pending(writer, first > 0, first, rows, self.destination.types))

    def take_back(self, end: int, kind: type[GivenUp] = GivenUp) -> TakenBack:
        """Return to a savepoint at which `WRITER` had written `end` rows."""
        state = Pending(WRITER, True, end, [], None)._asdict()
        return self.undoable.take_back(kind([(0, state)], [WRITER], next_line([WRITER])))


class Schema:
    """The schema of `url`, as its owner sees it. It closes all that it has opened."""

    def __init__(self, url: str, stack: ExitStack) -> None:
        self.url, self._stack = url, stack
        self._db = self.connect()
        ((self.name,),) = self.execute("SELECT current_schema")

    def connect(self) -> psycopg.Connection[Any]:
        return self._stack.enter_context(closing(psycopg.connect(self.url, autocommit=True, prepare_threshold=None)))

    def execute(self, statement: str, *values: Any) -> list[Any]:
        answer = self._db.execute(statement.encode(), values or None)
        return answer.fetchall() if answer.description is not None else []

    def numbers(self) -> list[int]:
        return [n for (n,) in self.execute("SELECT n FROM t ORDER BY n")]

    def tables(self) -> list[str]:
        query = "SELECT relname FROM pg_class WHERE relnamespace = current_schema::regnamespace AND relkind = 'r'"
        return sorted(name for (name,) in self.execute(query))

    def role(self, on_table: str = "", on_schema: str = "USAGE") -> str:
        """Return the name of a new role with these rights."""
        role = f"role_{uuid4().hex}"
        self.execute(f"CREATE ROLE {role}")
        for rights, what in ((on_schema, f"SCHEMA {self.name}"), (on_table, "t")):
            if rights:
                self.execute(f"GRANT {rights} ON {what} TO {role}")
        return role

    def loop(self, *columns: Any, **options: Any) -> Loop:
        return self._opened(Loop, *columns, **options)

    def shard(self, *columns: Any, **options: Any) -> Shard:
        return self._opened(Shard, *columns, **options)

    def _opened(self, kind, *columns, table="t", role="", url="", has_store=True, has_savepoints=False, **options):
        url = (url or self.url) + (f"%20-crole%3D{role}" if role else "")
        sink = PostgresTable("sink", url, table, *columns, **options)
        writing = kind(sink, has_store=has_store, has_savepoints=has_savepoints)
        self._stack.callback(writing.destination.close)
        return writing

    def backup(self) -> dict[str, list[str]]:
        return {name: [row for (row,) in self.execute(f"SELECT x::text FROM {name} x")] for name in self.tables()}

    def restore(self, backup: dict[str, list[str]]) -> None:
        """Lose all that came after the backup. Older rows are not touched, so they keep their transaction ids."""
        for name in self.tables():
            if name not in backup:
                self.execute(f"DROP TABLE {name}")
                continue
            self.execute(f"DELETE FROM {name} x WHERE x::text <> ALL (%s::text[])", backup[name])
            missing = f"SELECT unnest(%s::text[]) EXCEPT SELECT x::text FROM {name} x"
            self.execute(f"INSERT INTO {name} SELECT (line::{name}).* FROM ({missing}) AS m (line)", backup[name])

    def crash(self) -> None:
        """Leave the sign by which a client knows of a crash or a failover. `test_failover.py` has real ones."""
        self.execute("SELECT pg_stat_reset_shared('bgwriter')")

    def fail_over(self, backup: dict[str, list[str]]) -> None:
        self.restore(backup)
        self.crash()

    @contextmanager
    def locked(self) -> Iterator[None]:
        with self._db.transaction():
            self.execute("LOCK TABLE t")
            yield


@contextmanager
def waiting_for_a_lock() -> Iterator[pytest.ExceptionInfo[StateError]]:
    """Expect that the block meets a lock, and gives up with an error after which a run tries again."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(session, "IMPATIENT_MS", 1)
        with pytest.raises(StateError) as caught:
            yield caught
    assert isinstance(caught.value.__cause__, psycopg.errors.LockNotAvailable)
    assert may_pass(caught.value)
