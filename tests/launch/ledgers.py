"""A graph that writes orders to a ledger, and DuckDB's answer for it."""

import csv
import json
import sqlite3
from contextlib import closing

import duckdb

import streamweave_lab as sw
from streamweave_lab.connectors import CSVFile, JSONLinesFile, SQLiteTable

ORDERS = [{"n": n, "amount": n * 37 % 100} for n in range(60)]


def taxed(order):
    return {"n": order["n"], "amount": order["amount"] * 2}


def overtaxed(order):
    return {"n": order["n"], "amount": order["amount"] * 200}


def shop(sink, tax=taxed, *, speed=1, minimum=10, source=None):
    """One order a second, of which those from a minimum on are taxed."""
    orders = sw.Replay("orders", ORDERS, time=lambda order: order["n"], speed=speed) if source is None else source
    large = sw.Filter("large", sw.col("amount") >= sw.setting("minimum", minimum))
    return sw.Graph("shop", orders >> large >> sw.Map("tax", tax) >> sink)


def expected(condition="amount >= 10"):
    orders = duckdb.sql("SELECT range AS n, range * 37 % 100 AS amount FROM range(60)")
    return sorted(orders.filter(condition).project("n, amount * 2").fetchall())


def ledger(kind, folder, **options):
    """Return a sink, and a function that reads its rows."""

    def in_files(read):
        rows = [row for file in folder.glob(f"ledger*.{kind}") for row in read(file.read_text().splitlines())]
        return sorted((int(row["n"]), int(row["amount"])) for row in rows)

    def in_table():
        with closing(sqlite3.connect(folder / "ledger.db")) as db:
            has_table = db.execute("SELECT 1 FROM sqlite_master WHERE name = 'ledger'").fetchone()
            return sorted(db.execute("SELECT n, amount FROM ledger")) if has_table else []

    if kind == "csv":
        return CSVFile("ledger", folder / "ledger.csv", max_rows=4, **options), lambda: in_files(csv.DictReader)
    if kind == "jsonl":
        sink = JSONLinesFile("ledger", folder / "ledger.jsonl", max_bytes=80, **options)
        return sink, lambda: in_files(lambda lines: map(json.loads, lines))
    return SQLiteTable("ledger", folder / "ledger.db", "ledger", **options), in_table
