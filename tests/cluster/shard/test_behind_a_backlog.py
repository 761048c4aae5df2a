"""Workers spare the store when much passes through it."""

from __future__ import annotations

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.exchange import block_reader
from streamweave_lab.cluster.messages import ShardOrders
from streamweave_lab.errors import StateError
from tests.cluster.shard.test_at_rest import INBOX, counting, quickly, working  # noqa: F401 - a fixture
from tests.waiting import until


def test_a_few_items_still_arrive_and_are_confirmed_while_the_store_has_a_backlog(tmp_path, monkeypatch):
    monkeypatch.setattr(block_reader, "BACKLOG_ITEMS", 0)

    async def main():
        async with working(counting(), sw.SqliteStore(tmp_path / "state.db"), every=None) as worker:
            INBOX.extend(range(3))
            await until(lambda: worker.arrived() == 3 and not worker.log.waiting())
            assert worker.host.reader.listing.has_backlog

    asyncio.run(main())


def test_items_arrive_while_the_coordinator_says_that_the_sources_have_a_backlog(tmp_path):
    async def main():
        async with working(counting(), sw.SqliteStore(tmp_path / "state.db"), every=None) as worker:
            assert not worker.host.reader.has_backlog
            worker.host.follow(ShardOrders(1, has_backlog=True, is_begun=True))
            assert worker.host.reader.has_backlog
            INBOX.extend(range(3))
            await until(lambda: worker.arrived() == 3)

    asyncio.run(main())


def test_a_listing_sums_up_the_blocks_of_a_sender_without_those_for_stopped_receivers():
    listing = block_reader.Listing("9 1 0 5 edge\n4 2 0 7 edge\n2 3 0 1 edge\n1 1 1 8 edge", "3 edge", None)
    reading = listing.readings(0, ())["edge"]
    assert (reading.unread, reading.blocks) == (12, {0: (4, 9)})


def plans_kept_by(url):
    store = sw.PostgresStore(url)._pooled(2)
    for number in range(3):
        with store.reading() as db:
            assert db.execute("SELECT 1 + ?", (number,)).fetchone() == (1 + number,)
        with pytest.raises(StateError, match="division by zero"), store.reading() as db:
            db.execute(f"SELECT {number} / 0")
    for _ in range(3):
        with store.reading() as db:
            db.execute("SELECT 1 + ?", (1,))
    with store.reading() as db:
        kept = db.execute("SELECT statement FROM pg_prepared_statements").fetchall()
    store.close()
    return kept


def test_the_server_keeps_the_plans_of_a_worker_from_one_transaction_to_the_next(postgres):
    assert plans_kept_by(postgres) == [("SELECT 1 + $1",)]


def test_a_worker_prepares_nothing_behind_a_pooler(pgbouncer):
    assert plans_kept_by(pgbouncer) == []
