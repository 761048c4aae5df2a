"""How the test of the manual gives a source one bad item, and how it reads what each kind of sink has got."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pandas as pd
import polars as pl

import streamweave_lab as sw
from streamweave_lab import connectors as c

BAD = "?bad?"
"""This item is not a row, a number, a time or JSON. A graph of texts may take it as a good item."""


def _with_bad(items):
    """Return a list with the bad item in its first half."""
    place = 1 if len(items) > 3 else 0
    return [*items[:place], BAD, *items[place:]]


def plant_bad_item(source, names):
    """Put a bad item into the input of a source that ends by itself. `names` has the variables of the example."""
    if isinstance(source, sw.Replay):
        source.__dict__ |= _replay_with_bad_item(source)
    elif isinstance(source, c.JSONArray):
        path = names["path"]
        path.write_text(path.read_text().replace("[", f'["{BAD}", '))
    elif isinstance(source, c.Delta):  # a table's rows all fit its columns, so this one is merely new
        pl.DataFrame({"id": [-1]}).write_delta(source.path, mode="append", delta_write_options={"schema_mode": "merge"})
    elif isinstance(source, c.CSV | c.JSONLines):
        path = min(each for each in Path().rglob("*") if each.suffix in (".csv", ".jsonl"))
        *lines, last = path.read_text().splitlines()
        path.write_text("\n".join([*lines, BAD, last, ""]))
    elif "BOARD" in names:
        names["BOARD"]["north"].insert(1, BAD)
    else:
        raise NotImplementedError(f"teach this function to give {source!r} a bad item, or add a World for its example")


def _replay_with_bad_item(source):
    if isinstance(source._items, list | range):
        items = _with_bad(source._items)
    else:
        frame = source._items._table
        items = pd.concat([pd.DataFrame([dict.fromkeys(frame, BAD)]), frame], ignore_index=True)
    other = sw.Replay(source.name, items)
    return {"_items": other._items, "total": other.total}


def output_of(node):
    """Return what a sink or a TopK of an ended run has got, as a list."""
    if isinstance(node, sw.Count):
        return [None] * node.count
    if isinstance(node, sw.Collect | sw.DeadLetters):
        return node.items
    if isinstance(node, sw.Latest):
        return [*node.items.items()]
    if isinstance(node, sw.TopK):
        return node.to_pandas().to_dict("records")
    if isinstance(node, c.JSONLinesFile):
        return [json.loads(line) for line in node.path.read_text().splitlines()]
    if isinstance(node, c.ParquetFile):
        return pd.read_parquet(node.path).to_dict("records")
    if isinstance(node, c.DeltaTable):
        return sorted(pl.read_delta(node.path).rows())
    if isinstance(node, c.IcebergTable):
        return sorted(node._catalog.connected().load_table(node.table).scan().to_arrow().to_pylist(), key=repr)
    if isinstance(node, c.SQLiteTable):
        return _rows(node.path, node.table)
    if type(node).__name__ == "LedgerSink":
        return _rows(node.path, "ledger")
    raise NotImplementedError(f"teach this function to read {node!r}, or add a World for its example")


def _rows(path, table):
    with closing(sqlite3.connect(path)) as database:
        return database.execute(f"SELECT * FROM {table}").fetchall()
