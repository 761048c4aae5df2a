"""Saves a schema of PostgreSQL as SQL, and loads it into another server as if it had always been there."""

from __future__ import annotations

import re
import subprocess

import psycopg


def dump(url: str) -> str:
    """Return the statements that make everything in the schema of `url` again, in any schema."""
    with psycopg.connect(url) as db:
        (schema,) = db.execute("SELECT current_schema()").fetchone()
        command = ["pg_dump", "--inserts", "--no-owner", f"--schema={schema}", url]
        text = subprocess.run(command, check=True, capture_output=True, text=True).stdout
        text = re.sub(r"(?m)^(?:(?:--|\\|SET |CREATE SCHEMA |SELECT pg_catalog.set_config).*)?\n", "", text)
        return text.replace(f"{schema}.", "") + _journal_repairs(db) + _stamp_repairs(db)


def _journal_repairs(db: psycopg.Connection) -> str:
    """Return statements that make the journal of the PostgresTable of 769be4a point to the loaded rows.

    It knows a row by its table's oid, its transaction and its place. Loading changes the first two. The places stay,
    because the dump has the rows in their order and none was deleted. A journal also expires after 30 days.
    """
    if db.execute("SELECT to_regclass('_streamweave_rows')").fetchone() == (None,):
        return ""
    tables = db.execute("SELECT DISTINCT writer, part::regclass::text FROM _streamweave_rows").fetchall()
    return "UPDATE _streamweave_writers SET seen = now();\n" + "".join(
        f"UPDATE _streamweave_rows SET part = '{table}'::regclass, transaction = mod(txid_current(), 4294967296) "
        f"WHERE writer = '{writer}';\n"
        for writer, table in tables
    )


def _stamp_repairs(db: psycopg.Connection) -> str:
    """Return the same for later versions, in which a line of the journal has the `xmin` of its rows.

    A block with EXCEPTION is a subtransaction, so all that it updates gets one new `xmin`. The tables need an `id`.
    """
    if db.execute("SELECT to_regclass('_streamweave_writes')").fetchone() == (None,):
        return ""
    statements = "UPDATE _streamweave_runs SET seen = now();\n"
    lines = db.execute("SELECT xmin::text, target::regclass::text, run, first FROM _streamweave_writes").fetchall()
    for stamp, table, run, first in lines:
        ids = [each for (each,) in db.execute(f"SELECT id FROM {table} WHERE xmin::text = %s", [stamp])]
        statements += (
            f"DO $$ BEGIN UPDATE {table} SET id = id WHERE id = ANY(ARRAY{ids}::bigint[]); "
            f"UPDATE _streamweave_writes SET target = '{table}'::regclass WHERE run = '{run}' AND first = {first}; "
            "EXCEPTION WHEN OTHERS THEN RAISE; END $$;\n"
        )
    return statements


def load(url: str, statements: str) -> None:
    """Execute what `dump` has returned, in one transaction."""
    with psycopg.connect(url) as db:
        db.execute(statements)
