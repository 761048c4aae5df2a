"""The reader counts what lies ahead, and finds what is missing."""

import random

import pytest

from streamweave_lab import connectors as c
from streamweave_lab.connectors.redis import reader as reader_module
from tests.systems.redis.runs import numbers


class Reading:
    """Reads step by step, each time with a new reader, as after a crash."""

    def __init__(self, server, stream, **options):
        self.source, self.stream = c.Redis("in", server.address, stream, types="guess", **options), stream
        self.source.opened()
        self.position, self.seen, self.gaps = None, [], []

    def step(self, limit=10):
        reader = self.source.reader()
        reader.add(self.stream, self.position)
        for chunk in reader.read([self.stream], limit, 0):
            self.chunk, self.position = chunk, chunk.position
            self.seen += [item["n"] for item in self.chunk.items]
            self.gaps += filter(None, [self.chunk.gap])
        reader.close()
        return self

    def to_end(self):
        while (self.step().chunk.items or self.chunk.gap) and not self.chunk.ended:
            pass
        return self


@pytest.fixture
def ids(server, stream):
    return server.add(stream, numbers(40))


def test_trimming_past_the_position_is_a_gap_although_redis_names_no_deleted_entry(server, stream, ids):
    reading = Reading(server, stream).step()
    server.client.xtrim(stream, 25, approximate=False)
    assert server.client.xinfo_stream(stream)["max-deleted-entry-id"] == b"0-0"
    assert reading.to_end().seen == [*range(10), *range(15, 40)]
    assert reading.gaps == [f"the stream {stream!r} has lost 5 of the entries after {ids[9]} to trimming or XDEL"]


@pytest.mark.parametrize("how", ["XTRIM", "XDEL"])
def test_removing_what_was_read_is_no_gap(server, stream, ids, how):
    reading = Reading(server, stream)
    for done in (10, 20, 30, 40):
        reading.step()
        server.client.xdel(stream, *ids[:done]) if how == "XDEL" else server.client.xtrim(stream, 40 - done, False)
    assert (reading.to_end().seen, reading.gaps) == ([*range(40)], [])


def test_removing_the_sent_part_of_a_chunk_is_no_gap(server, stream, ids):
    reading = Reading(server, stream).step()
    reading.position, reading.seen = reading.chunk.position_after(4), []
    server.client.xtrim(stream, 36, approximate=False)
    assert (reading.to_end().seen, reading.gaps) == ([*range(4, 40)], [])


@pytest.mark.parametrize("deleted", [10, 25, 39])
def test_xdel_of_an_unread_entry_is_reported_once_before_it_is_passed(server, stream, ids, deleted):
    reading = Reading(server, stream).step()
    server.client.xdel(stream, ids[deleted])
    assert ids[deleted] in reading.step().gaps[0]
    assert reading.chunk.backlog == 19
    assert (len(reading.to_end().seen), len(reading.gaps)) == (39, 1)


@pytest.mark.parametrize("follow", [True, False])
def test_what_was_removed_before_the_start_is_no_gap_and_hides_no_later_deletion(server, stream, ids, follow):
    server.client.xtrim(stream, 35, approximate=False)
    server.client.xdel(stream, ids[38])
    reading = Reading(server, stream, follow=follow).step()
    assert (reading.gaps, reading.chunk.backlog) == ([], 24)
    server.client.xdel(stream, ids[20])
    server.add(stream, numbers(0 if follow else 100))
    assert (len(reading.to_end().seen), len(reading.gaps)) == (33, 1)


def test_a_deleted_stream_is_a_gap_and_its_successor_is_read_from_its_beginning(server, stream, ids):
    reading = Reading(server, stream).to_end()
    server.client.delete(stream)
    [gap] = reading.step().step().gaps
    server.client.xadd(stream, {"n": 40}, "1-1")
    assert "was deleted" in gap
    assert (reading.to_end().seen, reading.gaps) == ([*range(41)], [gap])


@pytest.mark.parametrize("length", [3, 10, 50])
@pytest.mark.parametrize("has_own_ids", [False, True])
def test_a_stream_that_was_made_again_is_a_gap(server, stream, length, has_own_ids):
    for n in range(10):
        server.client.xadd(stream, {"n": n}, f"1-{n}")
    reading = Reading(server, stream).to_end()
    server.client.delete(stream)
    for n in range(length):
        server.client.xadd(stream, {"n": 100 + n}, f"1-{n}" if has_own_ids else "*")
    [gap] = reading.to_end().gaps
    assert "made again" in gap
    assert reading.seen[10:] == [*range(100, 100 + length)]


@pytest.mark.parametrize("added_since", [0, 10, 50])
def test_older_data_is_a_gap_also_if_the_stream_has_grown_since(server, stream, added_since):
    for n in range(20):
        server.client.xadd(stream, {"n": n}, f"1700000000000-{n}")
        if n == 9:
            older = server.client.dump(stream)
    reading = Reading(server, stream).to_end()
    server.client.restore(stream, 0, older, replace=True)
    server.add(stream, numbers(20, 20 + added_since))
    [gap] = reading.to_end().gaps
    assert "older data" in gap
    assert reading.seen == [*range(20 + added_since)]


def test_a_start_at_an_id_that_trimming_has_passed_is_a_gap(server, stream, ids):
    server.client.xtrim(stream, 20, approximate=False)
    assert "may be missing" in Reading(server, stream, start=ids[5]).step().gaps[0]
    assert Reading(server, stream, start=1_000_000_000).to_end().gaps == []


def test_the_backlog_is_exact_from_any_start(server, stream, ids):
    backlogs = [Reading(server, stream, start=each).step().chunk.backlog for each in ("earliest", ids[4], "latest")]
    assert backlogs == [30, 25, 0]


def test_a_long_backlog_is_counted_in_steps(server, stream, monkeypatch):
    ids = server.add(stream, numbers(3_000))
    monkeypatch.setattr(reader_module, "_COUNTING_SECONDS", 0)
    reader = Reading(server, stream, start=ids[4]).source.reader()
    reader.add(stream, None)
    backlogs = [[*reader.read([stream], 10, 0)][-1].backlog for _ in range(10)]
    server.add(stream, numbers(7))
    assert 0 < backlogs[0] < 2_985
    assert (backlogs[-1], reader.backlogs()) == (2_895, {stream: 2_902})
    reader.close()


def test_a_chunk_tells_when_its_entries_were_written(server, stream):
    for n in range(3):
        server.client.xadd(stream, {"n": n}, f"{1700000000000 + 500 * n}-0")
    assert Reading(server, stream).step().chunk.written_at == (1700000000.0, 1700000001.0)


@pytest.mark.parametrize("seed", range(20))
def test_a_gap_is_reported_if_and_only_if_an_unread_entry_was_removed(server, stream, seed):
    chance, ids = random.Random(seed), server.add(stream, numbers(30))
    reading, deleted = Reading(server, stream).step(1), 0
    for _ in range(25):
        ids += server.add(stream, numbers(len(ids), len(ids) + chance.randrange(6)))
        unread, gaps = len(server.client.xrange(stream, f"({ids[reading.seen[-1]]}")), len(reading.gaps)
        if (what := chance.random()) < 0.3:
            server.client.xtrim(stream, chance.randrange(40), approximate=False)
        elif what < 0.6:
            deleted = chance.randrange(deleted, len(ids))  # the test above has those that go backwards
            server.client.xdel(stream, ids[deleted])
        left = len(server.client.xrange(stream, f"({ids[reading.seen[-1]]}"))
        reading.step(limit := chance.randrange(1, 5))
        assert (len(reading.gaps) - gaps, reading.chunk.backlog) == (left < unread, max(0, left - limit))
