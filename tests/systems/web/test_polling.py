"""The source HTTP goes through pages, keeps a cursor, and loses no row."""

import asyncio
import json
import logging
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import repeat
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.web.polling import pages
from streamweave_lab.connectors.web.polling.cursor import NewRows
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.graph.items import iterators
from tests.systems.servers.web import HANG_UP, Reply, in_turn
from tests.waiting import until

KEY = "a-secret-of-a-test"
SINCE = {"cursor": "at", "params": lambda cursor: {"since": cursor}, "every": 0.01}


@dataclass
class Order:
    id: int
    at: float


class Table:
    """An API with pages of `size` rows from `since` on. The pages in `trouble` get that reply instead."""

    def __init__(self, count, *, size=3, descending=False):
        self.rows = [{"id": n, "at": n // 2} for n in range(count)]
        self.size, self.descending, self.trouble = size, descending, {}

    def __call__(self, request):
        since, page = int(request.query.get("since", 0)), int(request.query.get("page", 0))
        rows = sorted(
            (row for row in self.rows if row["at"] >= since), key=lambda row: row["at"], reverse=self.descending
        )
        link = {"Link": f'<?since={since}&page={page + 1}>; rel="next"'} if rows[(page + 1) * self.size :] else {}
        return self.trouble.get(page) or Reply(rows[page * self.size :][: self.size], headers=link)


def graph_of(source):
    return sw.Graph("api", source >> sw.Collect("rows"), source.error >> sw.Collect("bad"))


def once(address, **options):
    run = graph_of(c.HTTP("api", address, follow=False, **options)).run_to_end()
    return run["rows"].items, run["bad"].items


def ids(run):
    return [row["id"] for row in run["rows"].items]


async def two_more_polls(run, site):
    def polls():
        return sum("page" not in each.query for each in site.requests)

    before = polls()
    await until(lambda: polls() > before + 2 and not run.status().node("api").backlog, during=run)


def test_one_line_follows_the_links_and_then_waits(serve):
    site = serve(table := Table(8))

    async def main():
        run = (graph := graph_of(c.HTTP("api", site.address))).start()
        await until(lambda: len(ids(run)) == 8, during=run)
        await run.drain()
        assert (run["rows"].items, len(site.requests), graph["api"].guarantee) == (table.rows, 3, "at most once")
        assert graph["api"]._seconds_between_turns() == 60

    asyncio.run(main())


@pytest.mark.parametrize("shards", [{}, {"shards": 3}])
def test_rows_get_types_and_event_times(serve, shards):
    source = c.HTTP("api", serve(Table(8)).address, follow=False, types=Order, time="at")
    window = sw.Window("twos", sw.count(), sw.Tumbling(seconds=2))
    run = sw.Graph("api", source >> window >> sw.Collect("counts"), source >> sw.Collect("rows")).run_to_end(**shards)
    assert (run["rows"].items[-1], [each.value for each in run["counts"].items]) == (Order(7, 3.0), [4, 4])


@pytest.mark.parametrize(
    "next_page", ["next", lambda page: page.get("next"), lambda page: {"after": page["token"], "size": 2}]
)
def test_the_next_page_may_be_in_the_answer(serve, next_page):
    first, empty = ({"rows": rows, "next": f"/rows?after={n}", "token": n} for n, rows in enumerate([[1, 2], None]))
    site = serve(in_turn(first, empty, {"rows": [3], "token": None}))
    assert once(f"{site.address}/rows?key={KEY}", items="rows", next_page=next_page) == ([1, 2, 3], [])
    assert [(each.query.get("after"), each.query["key"]) for each in site.requests] == [(n, KEY) for n in (None, *"01")]


@pytest.mark.parametrize(
    ("header", "found"),
    [('<a>; rel="prev", <b;c,d>; title="x, <y>"; REL="last next"', "b;c,d"), ("<a>;rel=next", "a"),
     ('<a>; rel="next-archive"', None), ("", None)],
)  # fmt: skip
def test_link_headers_are_read_as_the_standard_says(header, found):
    assert pages.next_link(header) == found


def test_a_field_for_the_next_page_that_the_first_page_lacks_is_reported(serve):
    source = c.HTTP("api", serve(in_turn({"next_url": "/2"})).address, next_page="next", follow=False)
    (said,) = [each.message for each in graph_of(source).run_to_end().events if each.event == "source.one_page"]
    assert "next_url" in said


@pytest.mark.parametrize("next_page", ["next", lambda page: page["next"]])
@pytest.mark.parametrize("wanted", [set(), {"api_key"}, {"api_key", "status"}])
def test_a_next_link_gets_the_parameters_that_its_api_wants(serve, wanted, next_page):
    def answer(request):
        page = int(request.query.get("page", 0))
        if page and set(request.query) != {"page", *wanted}:
            return Reply(status=400)
        return {"rows": [page], "next": f"/?page={page + 1}" if page < 5 else None}

    site = serve(answer)
    assert once(f"{site.address}?status=any&api_key={KEY}", items="rows", next_page=next_page) == ([*range(6)], [])
    assert len(site.requests) <= 6 + 2


def test_a_link_of_the_server_gets_the_key_and_no_filter(serve):
    site = serve(in_turn(Reply([1], headers={"Link": "</?after=1>; rel=next"}), [2]))
    assert once(f"{site.address}?offset=0&api_key={KEY}") == ([1, 2], [])
    assert site.requests[1].query == {"after": "1", "api_key": KEY}


@pytest.mark.filterwarnings("ignore:.*names a next page:RuntimeWarning")
@pytest.mark.parametrize(
    ("page", "names"),
    [
        ({"next": "/2"}, ["next"]),
        ({"@odata.nextLink": "/2"}, ["@odata.nextLink"]),
        ({"meta": {"next_cursor": "a"}}, ["meta.next_cursor"]),
        ({"has_more": True}, ["has_more"]),
        ({"next": None, "has_more": False, "next_departure": "12:00"}, []),
    ],
)
def test_a_next_page_in_the_answer_that_is_not_read_is_reported(serve, page, names):
    run = graph_of(c.HTTP("api", serve(in_turn(page)).address, follow=False)).run_to_end()
    assert [each.message.split("'")[1] for each in run.events if each.event == "source.one_page"] == names


def test_a_next_page_on_another_origin_gets_no_credentials(serve):
    other = serve(in_turn([2]))
    site = serve(in_turn(Reply([1], headers={"Link": f"<{other.address}/2>; rel=next"})))
    server = c.WebServer(address=f"{site.address}?key={KEY}", token=KEY, headers={"X-Api-Key": KEY})
    assert once(server) == ([1, 2], [])
    assert KEY not in f"{other.requests[0].headers} {other.requests[0].query}"


def test_pages_without_end_are_noticed(serve, monkeypatch):
    site = serve(in_turn(*({"rows": [n], "next": f"/{n % 2}"} for n in range(3))))
    rows, (bad,) = once(site.address, items="rows", next_page="next")
    assert (rows, "leads back to a page" in str(bad.error)) == ([0, 1, 2], True)
    site.answer = in_turn({"rows": [0], "next": "/last"}, {"rows": [], "next": "/last"})
    assert once(site.address, items="rows", next_page="next") == ([0], [])
    monkeypatch.setattr(pages, "MAX_EMPTY_PAGES", 5)
    site.answer = lambda _: {"rows": [], "next": f"/{len(site.requests)}"}
    assert "5 pages in a row" in str(once(site.address, items="rows", next_page="next")[1][0].error)


@pytest.mark.parametrize(
    ("reply", "options", "said"),
    [
        (b"<html>Log in</html>", {}, "page 1 of http.*is not JSON"),
        (list(range(99)), {"max_bytes": 50}, "more than 50 bytes.*max_bytes"),
        ({"data": []}, {"items": "rows"}, "items= does not find.*data"),
        ({"rows": {"a": 1}}, {"items": "rows"}, "must give a list"),
        ({"rows": [], "next": "abc=="}, {"items": "rows", "next_page": "next"}, "for a token"),
        ([], {"next_page": lambda page: page[0]}, "next_page= has failed.*IndexError"),
        ([{"id": 1}], {"cursor": "at"}, "cursor= or key= does not work"),
        ([{"at": None}], {"cursor": "at"}, "a cursor must be"),
    ],
)
def test_what_cannot_be_read_leaves_by_error_or_fails_the_run(serve, reply, options, said):
    address = serve(in_turn(reply)).address
    rows, bad = once(address, **options)
    assert (rows, len(bad)) == ([], 1)
    with pytest.raises(RunFailedError, match=said):
        sw.Graph("api", c.HTTP("api", address, follow=False, **options) >> sw.Count("n")).run_to_end()


def test_a_page_for_which_items_gives_an_endless_iterator_leaves_by_error(serve, monkeypatch):
    monkeypatch.setattr(iterators, "MOST_COLLECTED", 100)
    rows, (bad,) = once(serve(in_turn([1])).address, items=lambda page: repeat(1))
    assert rows == []
    assert "more than 100 items at once" in str(bad.error)


def test_other_formats_envelopes_and_empty_answers(serve):
    site = serve(in_turn(b"a b", b"a b", {"id": 7, "at": 1}, Reply(status=204)))
    assert (once(site.address, format="text")[0], once(site.address, format=bytes.split)[0]) == (["a b"], [b"a", b"b"])
    ((message,), _) = once(f"{site.address}?key={KEY}", envelope=True, cursor="at", key="id")
    assert message[:4] == ({"id": 7, "at": 1}, site.address, 1, 7)
    assert once(site.address, items="rows", next_page="next") == ([], [])


def test_the_cursor_may_start_at_a_time(serve):
    site = serve(in_turn([{"at": "2024-02-29T23:59:59Z"}, late := {"at": "2024-03-01T00:00:00Z"}]))
    assert once(site.address, **SINCE, start=datetime(2024, 3, 1, tzinfo=UTC)) == ([late], [])
    assert site.requests[0].query == {"since": "2024-03-01T00:00:00+00:00"}


@pytest.mark.parametrize("key", ["id", None])
def test_a_later_row_with_the_value_of_the_cursor_is_not_skipped_also_after_a_suspend(serve, tmp_path, key):
    site = serve(table := Table(5))
    graph = graph_of(c.HTTP("api", f"{site.address}?key={KEY}", key=key, **SINCE))

    async def main():
        for count in (5, 6, 9):
            run = graph.start(store=sw.FolderStore(tmp_path), resume=count > 5)
            table.rows = Table(count).rows
            await two_more_polls(run, site)
            await run.suspend()
            assert ids(run) == list(range(count))

    asyncio.run(main())
    assert (site.requests[-1].query["since"], graph["api"].guarantee) == ("4", "at least once")
    assert not any(KEY.encode() in file.read_bytes() for file in tmp_path.rglob("*") if file.is_file())


def polled(polls, cursor=None, key=None):
    """Return the new rows of each poll."""
    position, found = (None, {}), []
    for values in polls:
        rows = NewRows(cursor, key, *position)
        found.append([row.value for row in (*rows.select_new(values), *rows.recent.resolve_ambiguous())])
        position = json.loads(json.dumps(rows.result()))
    return found


@pytest.mark.parametrize(
    ("earlier", "later"),
    [("9", "10"), ("99.5", "100.25"), ("2024-03-01T10:00:00Z", "2024-03-01T10:00:00.5Z"), ("0999", "0a00"), (9, "10"),
     ("2024-10-27T02:30:00+02:00", "2024-10-27T02:10:00+01:00")],
)  # fmt: skip
def test_texts_of_numbers_and_times_are_ordered_by_their_meaning(earlier, later):
    assert polled([[earlier], [later], [earlier, later]], lambda row: row) == [[earlier], [later], []]


def test_equal_rows_are_counted_and_a_bad_row_is_reported_once():
    assert polled([[1, None], [1, 1, None], [], [1, 1, 2, None], [2, None]], lambda row: row) == [
        [1, None], [1], [], [2], [],
    ]  # fmt: skip


def test_a_key_without_a_cursor_skips_what_the_last_poll_had():
    assert polled(["ab", "bc", "ca"], key=str) == [["a", "b"], ["c"], ["a"]]


def test_each_row_of_a_growing_table_comes_once_in_any_order():
    dice, rows, polls = Random(1), [(0, 0)], []
    for _ in range(200):
        for _ in range(dice.randrange(3)):
            rows.append((rows[-1][0] + (dice.random() < 0.3), len(rows)))
        polls.append(dice.sample(rows, len(rows)))
    for key in (None, lambda row: row[1]):
        assert sorted(row for found in polled(polls, lambda row: row[0], key) for row in found) == rows


@pytest.mark.usefixtures("short_pauses")
@pytest.mark.parametrize("trouble", [Reply(status=503), Reply(b"not JSON")])
def test_descending_pages_lose_no_row_when_the_run_ends_between_them(serve, tmp_path, trouble):
    site = serve(table := Table(9, descending=True))
    table.trouble[1] = trouble
    graph = graph_of(c.HTTP("api", site.address, **SINCE))

    async def main():
        run = graph.start(store=sw.FolderStore(tmp_path))
        await until(lambda: ids(run) and len(site.requests) > 3, during=run)
        assert (await run.checkpoint()).committed
        await run.stop()
        table.trouble.clear()
        run = graph.start(store=sw.FolderStore(tmp_path), resume=True)
        await two_more_polls(run, site)
        await run.stop()
        assert set(ids(run)) == set(range(9))

    asyncio.run(main())


def test_a_slow_step_holds_up_the_pages_and_a_suspend_inside_one_loses_nothing(serve, tmp_path):
    site, delays = serve(Table(12_000, size=2_000, descending=True)), [0.005]

    async def slow(row):
        if delays:
            await asyncio.sleep(delays[0])
        return row

    def graph(step):
        return sw.Graph("api", c.HTTP("api", site.address, follow=False, **SINCE) >> step >> sw.Collect("rows"))

    async def main():
        run = graph(sw.MapAsync("step", slow, concurrency=1)).start(store=sw.FolderStore(tmp_path))
        await until(lambda: ids(run), during=run)
        await run.suspend()
        assert len(site.requests) <= 4
        delays.clear()
        run = graph(sw.MapAsync("step", slow, concurrency=1)).start(store=sw.FolderStore(tmp_path), resume=True)
        await run.done()
        assert len(set(ids(run))) == 12_000

    asyncio.run(main())


@pytest.mark.usefixtures("short_pauses")
def test_an_outage_is_shown_and_the_poll_goes_on_at_its_page(serve, caplog):
    caplog.set_level(logging.DEBUG)
    site = serve(table := Table(9))
    site.stop()
    table.trouble = {1: Reply(f"{KEY} has no quota".encode(), 429), 2: HANG_UP}

    async def main():
        run = graph_of(c.HTTP("api", f"{site.address}?key={KEY}", follow=False)).start()
        for reason, cure in (
            ("no connection", site.start),
            ("429", lambda: table.trouble.pop(1)),
            ("was lost", table.trouble.clear),
        ):
            await until(lambda reason=reason: reason in str(run.status().reasons), during=run)
            assert not run.status().ready
            assert KEY not in f"{run.status()!r} {run!r} {run.events} {run.graph['api']!r}"
            cure()
        await run.done()
        assert ids(run) == list(range(9))

    asyncio.run(main())
    assert KEY not in caplog.text


@pytest.mark.usefixtures("short_pauses")
def test_a_server_that_asks_for_a_long_wait_is_left_alone_and_the_run_still_ends(serve):
    site = serve(in_turn(Reply(status=429, headers={"Retry-After": 10**12})))

    async def main():
        run = graph_of(c.HTTP("api", site.address, every=0.01)).start()
        await until(lambda: "very long wait" in str(run.status().reasons), during=run)
        await asyncio.sleep(0.1)
        await asyncio.wait_for(run.drain(), 60)

    asyncio.run(main())
    assert len(site.requests) == 1


class Shop(sw.Config):
    api: c.WebServer


def test_the_next_poll_has_a_new_token_and_a_wrong_one_fails_at_once(serve):
    site = serve(lambda request: [1] if request.headers["Authorization"] == f"Bearer {KEY}" else Reply(status=401))

    async def main():
        source = c.HTTP("api", lambda shop: shop.api, config=Shop, every=0.01)
        run = graph_of(source).start(config=Shop(api={"address": site.address, "token": KEY}))
        await until(lambda: run["rows"].items, during=run)
        await run.configure(**{"api.token": "a-wrong-one"})
        with pytest.raises(RunFailedError, match="401 Unauthorized; check the token"):
            await asyncio.wait_for(run.done(), 60)

    asyncio.run(main())


@pytest.mark.parametrize(
    "options",
    [{"every": 0}, {"items": 1}, {"next_page": 1}, {"params": "a=1"}, {"start": 1}, {"start": [], "cursor": "at"}],
)
def test_a_wrong_argument_is_named(options):
    with pytest.raises(GraphError, match=next(iter(options))):
        c.HTTP("api", "http://127.0.0.1", **options)
