"""Saved states that are written by hand, so that a test of a resume needs no earlier run."""

from contextlib import closing
from math import inf

import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.state.store import Checkpoint, EncodedState


@pytest.fixture
def store(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "state.db", keep=10)) as made:
        yield made


def snapshot(state=None, *, position=None, version=1, **marks):
    fresh = {"frontier": -inf, "promised": -inf, "idle": False, "inputs": {}}
    return NodeSnapshot(version, state, fresh | marks, position)


def checkpoint(nodes, **fields):
    """Return a checkpoint of the graph "g" with these snapshots by name."""
    encoded = {name: EncodedState.of(each.as_whole(), each.version) for name, each in nodes.items()}
    positions = {name: each.position for name, each in nodes.items() if each.position is not None}
    return Checkpoint(
        **{"graph": "g", "epoch": 7, "taken_at": 100.0, "nodes": encoded, "positions": positions} | fields
    )


def without_state(graph, **others):
    """Return an empty snapshot for each node of a graph, or the one that is given."""
    return {name: snapshot() for name in graph.nodes} | others


class Live(sw.Source):
    """Cannot send its items again."""


class Ledger(DestinationSink):
    """Numbers its rows, and cannot take any back."""

    def destination(self):
        return object()


class Slots(Ledger):
    """Also places each row by its number."""

    def destination(self):
        return self

    def layout(self, pending):
        return pending.first
