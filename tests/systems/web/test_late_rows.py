"""A poll sends the rows that an API adds or changes without a higher cursor, or says that it has not."""

import asyncio
import json
from operator import itemgetter
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.web.polling import recent
from streamweave_lab.connectors.web.polling.cursor import NewRows
from tests.systems.servers.web import in_turn
from tests.systems.web.pushed import said
from tests.systems.web.test_polling import graph_of, ids, two_more_polls

each_key = pytest.mark.parametrize("key", [None, itemgetter(1)])


class Polls:
    """Rows are (cursor, id, …). The position goes through JSON after each poll."""

    def __init__(self, key=None, start=None):
        self.key, self.start, self.position, self.unsent = key, start, (start, {}), 0

    def __call__(self, *values):
        rows = NewRows(itemgetter(0), self.key, *self.position, start=self.start)
        found = [row.value for row in (*rows.select_new(list(values)), *rows.recent.resolve_ambiguous())]
        self.position = json.loads(json.dumps(rows.result()))
        self.unsent += rows.recent.unrecognised_count + rows.recent.skipped_changes
        return found

    @property
    def remembered(self):
        return sum(len(group) for _, group in self.position[2]["rows"])


@each_key
@pytest.mark.parametrize("back", [5, 1000])
def test_each_row_comes_once_although_rows_are_committed_out_of_order(key, back, monkeypatch):
    monkeypatch.setattr(recent, "MAX_ROWS", 40)
    monkeypatch.setattr(recent, "_SPARE_ROWS", 10)
    dice, poll, table, sent = Random(back), Polls(key), [], []
    for now in range(100):
        table += [(now - dice.randrange(4), len(table) + n) for n in range(dice.randrange(4))]
        given = [row for row in table if row[0] >= now - back and now % 10 != 5]
        sent += poll(*dice.sample(given, len(given)))
    assert (sorted(sent), poll.unsent) == (sorted(table), 0)
    assert poll.remembered <= 40


@each_key
def test_a_row_below_all_that_is_remembered_is_counted(key, monkeypatch):
    monkeypatch.setattr(recent, "MAX_ROWS", 3)
    poll, table = Polls(key), [(n, n) for n in range(20)]
    assert (poll(*table), poll(), poll(*table), poll.unsent) == (table, [], [], 0)
    assert (poll(*table, (2, 99)), poll(*table, (2, 99)), poll.unsent) == ([], [], 1)


def test_equal_late_rows_without_a_key_are_events_of_their_own():
    poll, same, top = Polls(), (1, "click"), (2, "view")
    assert [poll(*[same] * count, top) for count in (1, 4, 4)] == [[same, top], [same] * 3, []]


@each_key
def test_a_second_change_at_the_highest_cursor_is_sent_once(key):
    poll, later = Polls(key), [(5, 1, "paid"), (9, 2, "open")]
    poll((5, 1, "open"))
    assert (poll(*later), poll(*later), poll.unsent) == (later, [], 0)


def test_a_row_that_changes_in_each_poll_is_sent_when_it_has_come_to_rest():
    poll = Polls(itemgetter(1))
    assert [row[2] for age in (0, 1, 2, 3, 4, 4, 4) for row in poll((5, 1, age))] == [0, 1, 4]
    assert poll.unsent


@pytest.mark.parametrize(("key", "unsent"), [(None, 2), (itemgetter(1), 2), (itemgetter(0), 0)])
def test_an_old_row_whose_likes_change_is_not_sent_again_and_is_reported_unless_the_cursor_is_its_key(key, unsent):
    poll = Polls(key)
    assert [len(poll((1, "a", likes), (2, "b", 0))) for likes in (0, 1, 1, 2)] == [2, 0, 0, 0]
    assert poll.unsent == unsent


@each_key
def test_rows_below_the_start_are_never_sent(key):
    poll = Polls(key, start=5)
    assert (poll((1, 1), (7, 2)), poll((1, 1), (2, 3), (6, 4), (7, 2)), poll.unsent) == ([(7, 2)], [(6, 4)], 0)


@each_key
@pytest.mark.parametrize("has_gone_back", [False, True])
def test_the_position_of_an_earlier_release_repeats_no_row(key, has_gone_back):
    poll, table = Polls(key), [(1, 1), (3, 2), (5, 3), (5, 4)]
    poll(*table[:1])
    stale = poll.position[2] if has_gone_back else None
    poll(*table)
    poll.position[2] = stale
    assert (poll(), poll(*table, (5, 5)), poll(*table, (5, 5), (2, 6)), poll.unsent) == ([], [(5, 5)], [(2, 6)], 0)


def test_a_resumed_run_sends_a_late_row_and_reports_changes_that_it_skips_once(serve, tmp_path):
    def rows(*numbers, likes=0):
        return [{"id": n, "at": 100 + n, "likes": likes if n == 1 else 0} for n in numbers]

    site = serve(in_turn(rows(1, 3)))
    graph = graph_of(c.HTTP("api", site.address, cursor="at", key="id", every=0.01))

    async def polled(*replies):
        site.answer = in_turn(*replies)
        run = graph.start(store=sw.FolderStore(tmp_path), resume=True)
        await two_more_polls(run, site)
        await run.suspend()
        return ids(run), said(run), [each.cause for each in run.status().losses]

    assert asyncio.run(polled(rows(1, 3))) == ([1, 3], [], [])
    assert asyncio.run(polled(rows(1, 2, 3, 4))) == ([1, 3, 2, 4], [], [])
    with pytest.warns(RuntimeWarning):
        sent, (warning,), losses = asyncio.run(polled(rows(1, 4, likes=1), rows(1, 4, likes=2)))
    assert (sent, losses) == ([1, 3, 2, 4], ["input"])
    assert "1 row changed without a higher cursor" in warning
