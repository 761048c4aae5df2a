"""A PostgresTable keeps its last rows in memory, within a limit that its shards share."""

import pytest

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors import PostgresTable
from streamweave_lab.connectors.sql.postgres import recent_writes
from streamweave_lab.connectors.sql.postgres.recent_writes import RecentWrites
from streamweave_lab.graph.placement import Placement, placed


def pending(first, *rows):
    return Pending("w", True, first, [*rows], None)


def test_the_writes_from_a_row_on_come_back_with_their_snapshots_and_without_refused_rows():
    recent = RecentWrites()
    assert (recent.end, recent.since(0)) == (0, [])
    recent.add(pending(0, "a", "b"), [], 4)
    recent.add(pending(2, "c", "d", "e"), [3], 5)
    writes = [(pending(0, "a", "b"), 4), (pending(2, "c", None, "e"), 5)]
    assert recent.end == 5
    assert [recent.since(number) for number in (1, 2, 4, 5)] == [writes, writes[1:], writes[1:], []]


def kept_of_ten(recent):
    """Add ten writes of a little over 10 kB each, and return the numbers of those that are kept."""
    for n in range(10):
        recent.add(pending(n, "x" * 10_000), [])
    return [write.first for write, _ in recent.since(0)]


def test_the_oldest_writes_make_room_and_one_that_is_too_large_is_not_kept(monkeypatch):
    monkeypatch.setattr(recent_writes, "MAX_BYTES", 45_000)
    recent = RecentWrites()
    assert kept_of_ten(recent) == [6, 7, 8, 9]
    recent.add(pending(10, "x" * 45_000), [])
    assert (recent.end, recent.since(0)) == (11, [])


@pytest.mark.parametrize(("shards", "kept"), [(None, 4), ([], 4), ([0], 4), ([0, 1], 2)])
def test_the_shards_of_a_sink_share_the_memory(monkeypatch, shards, kept):
    monkeypatch.setattr(recent_writes, "MAX_BYTES", 45_000)
    sink = PostgresTable("sink", "postgresql://", "t")  # it never connects
    if shards is not None:
        sink = placed(sink, Placement(0, frozenset(shards), 0))
    assert len(kept_of_ten(sink.destination().recent)) == kept
