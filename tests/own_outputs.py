"""Point the sinks of a graph at copies of their files and tables, and read those back.

This changes the nodes of the graph, so use it only in a forked process.
"""

from __future__ import annotations

import csv
import io
import shutil
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import Any
from uuid import uuid4

import streamweave_lab as sw
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connectors import CSVFile, JSONLinesFile, PostgresTable, SQLiteTable
from streamweave_lab.connectors.files.write.file_names import files_by_shard
from streamweave_lab.connectors.files.write.file_sink import FileSink

Reader = Callable[[], Iterable[Any]]

_SERIAL_COLUMNS = """SELECT attname FROM pg_attribute WHERE attrelid = to_regclass(%s) AND atthasdef
    AND pg_get_serial_sequence(attrelid::regclass::text, attname) IS NOT NULL"""


def can_be_copied(node: Any) -> bool:
    """Return False for a sink that writes to a place of which `own_outputs` cannot make a copy."""
    if isinstance(node, FileSink | SQLiteTable):
        path = node._drawn_in / node.path
        if getattr(node, "_partitioning", None):  # its tests run on shards by themselves
            return False
        return path.parent.is_dir() and (path.is_file() or not path.exists())
    return isinstance(node, PostgresTable) or not isinstance(node, DestinationSink)


@contextmanager
def own_outputs(graph: sw.Graph) -> Iterator[dict[str, Reader]]:
    """Yield, by the name of each sink that writes, a function that reads its rows. The copies are removed later."""
    with ExitStack() as cleanup:
        scratch = cleanup.enter_context(TemporaryDirectory())
        own_folder = cache(lambda _: Path(mkdtemp(dir=scratch)))  # sinks that share a folder share its copy
        readers: dict[str, Reader] = {}
        for node in graph:
            if isinstance(node, FileSink | SQLiteTable):
                path = node._drawn_in / node.path
                node.path = own_folder(path.parent.resolve()) / path.name
                _copy_related(path, node.path.parent)
            if isinstance(node, FileSink):
                node._whole = node.path
                readers[node.name] = partial(_rows_of_files, node)
            elif isinstance(node, SQLiteTable):
                readers[node.name] = partial(_rows_of_sqlite, node)
            elif isinstance(node, PostgresTable):
                readers[node.name] = cleanup.enter_context(_own_postgres_table(node))
        yield readers


def _copy_related(path: Path, folder: Path) -> None:
    """Copy a file with its numbered files, hidden records and write-ahead log."""
    for each in path.parent.iterdir():
        if each.name.lstrip(".").startswith(path.name.partition(".")[0]) and not (folder / each.name).exists():
            if each.is_file():
                shutil.copy(each, folder)
            elif each.suffix == ".commits":
                shutil.copytree(each, folder / each.name)


def _rows_of_files(sink: Any) -> Iterator[Any]:
    for path in files_by_shard(sink.path):
        with path.open("rb") as file:
            if isinstance(sink, JSONLinesFile):
                yield from file.read().splitlines()
            elif isinstance(sink, CSVFile):
                text = io.StringIO("".join(sink._format()._read_text(file)), newline="")
                yield from map(_filled, (csv.DictReader if sink.header else csv.reader)(text, delimiter=sink.delimiter))
            else:
                yield from (_filled(row) for batch in sink._format()._batches(file) for row in batch.to_pylist())


def _filled(row: Any) -> Any:
    """Leave out order and empty cells, because each shard takes its columns from its own first item."""
    return sorted(pair for pair in row.items() if pair[1] not in (None, "")) if isinstance(row, dict) else row


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _rows_of_sqlite(sink: SQLiteTable) -> list[Any]:
    with closing(sqlite3.connect(sink.path)) as db:
        exists = db.execute("SELECT 1 FROM pragma_table_info(?)", (sink.table,)).fetchone()
        return db.execute(f"SELECT * FROM {_quoted(sink.table)}").fetchall() if exists else []


@contextmanager
def _own_postgres_table(sink: Any) -> Iterator[Reader]:
    """Give a sink a table in a schema of its own. The copy has the rows and constraints, but no triggers."""
    import psycopg

    schema, name = f"copy_{uuid4().hex}", sink.table.split(".", 1)[-1]
    original, own = ".".join(map(_quoted, sink.table.split(".", 1))), f"{schema}.{_quoted(name)}"
    sink.table = f"{schema}.{name}"
    db: Any = psycopg.connect(sink._session._url, autocommit=True)

    def exists(table: str) -> bool:
        return bool(db.execute("SELECT to_regclass(%s)", (table,)).fetchone()[0])

    with db:
        db.execute(f"CREATE SCHEMA {schema}")
        try:
            if exists(original):
                db.execute(f"CREATE TABLE {own} (LIKE {original} INCLUDING ALL)")
                for number, (column,) in enumerate(db.execute(_SERIAL_COLUMNS, (original,)).fetchall()):
                    sequence = f"{schema}.own_{number}"  # or all copies would draw from that of the original
                    db.execute(f"CREATE SEQUENCE {sequence}")
                    db.execute(f"ALTER TABLE {own} ALTER {_quoted(column)} SET DEFAULT nextval('{sequence}')")
                    db.execute(f"SELECT setval('{sequence}', max({_quoted(column)})) FROM {original}")
                db.execute(f"INSERT INTO {own} OVERRIDING SYSTEM VALUE SELECT * FROM {original}")
            yield lambda: db.execute(f"SELECT * FROM {own}").fetchall() if exists(own) else []
        finally:
            db.execute(f"DROP SCHEMA {schema} CASCADE")
