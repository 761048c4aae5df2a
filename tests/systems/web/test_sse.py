"""The source of server-sent events, against real servers on loopback."""

import asyncio
import ssl
from dataclasses import dataclass

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.web.push import listener
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.examples import LiveFeed
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.state import outages
from tests.http.server.test_access import certificate  # noqa: F401 - a fixture
from tests.systems.servers.web import Reply, in_turn
from tests.systems.web.pushed import KEY, all_that_shows, graph_of, running, said, slow
from tests.waiting import until

pytestmark = [
    pytest.mark.systems,
    pytest.mark.filterwarnings("ignore:.*(missing|may have lost input|had arrived):RuntimeWarning"),
]

END = Reply(status=204)


def stream(text, *, stays_open=False):
    body = b"retry: 1\n\n" + (text.encode() if isinstance(text, str) else text)
    length = {"Content-Length": len(body) + stays_open}
    return Reply(body, headers={"Content-Type": "text/event-stream; charset=utf-8", **length})


def numbered(numbers):
    return stream("".join(f"id: {n}\ndata: {n}\n\n" for n in numbers))


def up_to(last):
    """Return an answer that continues after the Last-Event-ID."""

    def answer(request):
        after = int(request.headers.get("Last-Event-ID", 0))
        return numbered(range(after + 1, last + 1)) if after < last else END

    return answer


def read(site, **options):
    return graph_of(c.SSE("in", site.address, **options)).run_to_end()


def numbers_in(run):
    return [each["number"] for each in run["all"].items]


def test_one_line_reads_events_continues_after_the_last_id_and_ends_at_204(serve):
    site = serve(in_turn(numbered([1, 2]), stream('id: é 3\ndata: "a\u2028b"\n\nid: 4\ndata: "cut'), END))
    run = read(site)
    assert (run["all"].items, said(run)) == ([1, 2, "a\u2028b"], [])
    ids = [each.headers.get("Last-Event-ID", "").encode("latin-1").decode() for each in site.requests]
    assert ids == ["", "2", "é 3"]
    assert (site.requests[0].headers["Accept"], run["in"].guarantee) == ("text/event-stream", "at least once")


def test_events_chooses_types_and_the_others_still_move_the_id(serve):
    @dataclass
    class Edit:
        n: int

    text = 'event: edit\nid: a\ndata: {"n": 1}\n\ndata: {"n": 2}\n\nevent: ping\nid: b\ndata: not JSON\n\n'
    site = serve(in_turn(stream(text), END))
    run = read(site, events=["edit", "message"], envelope=True, types=Edit)
    assert [each[:3] for each in run["all"].items] == [(Edit(1), "edit", "a"), (Edit(2), "message", "a")]
    assert (run["bad"].items, site.requests[1].headers["Last-Event-ID"]) == ([], "b")


@pytest.mark.parametrize("events", [[], 3, [3], ""])
def test_a_bad_argument_for_events_is_refused(events):
    with pytest.raises(GraphError, match="events= needs types of events"):
        c.SSE("in", "http://127.0.0.1:1", events=events)


def test_undecodable_and_oversize_events_leave_by_error(serve):
    text = b'data: {\n\ndata: "\xff"\n\ndata: "' + b"x" * 300_000 + b'"\n\ndata: 4\n\n'
    run = read(serve(in_turn(stream(text), END)), max_bytes=1000)
    assert run["all"].items == [4]
    for failure, words in zip(run["bad"].items, ["not JSON", "not utf-8", "raise max_bytes=1_000"], strict=True):
        assert words in str(failure.error)


def test_without_ids_each_new_connection_is_a_gap_and_the_guarantee_is_at_most_once(serve):
    replies = stream("data: 1\n\n"), stream("data: 2\n\n"), END
    run = read(serve(in_turn(*replies)))
    assert (run["all"].items, run["in"].guarantee) == ([1, 2], "at most once")
    assert ["has sent no id" in each for each in said(run)] == [True]
    with pytest.raises(RunFailedError, match="has sent no id"):
        read(serve(in_turn(*replies)), on_gap="fail")


@pytest.mark.parametrize(
    ("first", "second", "words"),
    [
        (range(1, 21), [21], None),
        (range(1, 21), [20, 21], None),
        (range(1, 21), [51, 52], "after id 20 and went on with 51, so 30 are missing"),
        (range(1, 21), [1, 2], "some may be missing or repeated"),
        ([1, *range(5, 25)], [51], None),
        ([1, 2, 3], [51], None),
    ],
)
def test_a_server_that_numbers_its_events_cannot_skip_some_unnoticed(serve, first, second, words):
    run = read(serve(in_turn(numbered(first), numbered(second), END)))
    assert run["all"].items == [*first, *second]
    assert [words in each for each in said(run)] == ([True] if words else [])


@pytest.mark.parametrize(
    ("reply", "words"),
    [
        (Reply(f"no such key: {KEY}".encode(), 401), "401 Unauthorized.*check the token"),
        (Reply(status=404), "404 Not Found.*check the address"),
        (Reply([], headers={"Content-Type": "application/json"}), "'application/json', not text/event-stream"),
    ],
)
def test_a_wrong_key_or_address_fails_at_once_and_shows_no_secret(serve, reply, words, caplog):
    caplog.set_level("DEBUG")
    site = serve(in_turn(reply))
    source = c.SSE("in", c.WebServer(address=f"{site.address}/?key={KEY}", token=KEY))
    with pytest.raises(RunFailedError, match=words) as failure:
        graph_of(source).run_to_end()
    assert [each.headers["Authorization"] for each in site.requests] == [f"Bearer {KEY}"]
    assert KEY not in f"{failure.value} {failure.value.__cause__} {source!r} {caplog.text}"


def test_a_feed_that_is_away_at_the_start_and_later_makes_the_run_not_ready_and_nothing_is_missing(monkeypatch):
    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)

    async def main(feed):
        feed.stop()
        async with running(graph_of(c.SSE("in", f"{feed.url}?key={KEY}", time="at"))) as run:
            for _ in range(2):
                await until(
                    lambda: "there is no connection to http://127.0.0.1" in str(run.status().reasons), during=run
                )
                assert not run.status().ready
                feed.start()
                await until(lambda: run.status().ready and len(run["all"].items) > feed.made - 100, during=run)
                feed.stop()
            assert numbers_in(run) == list(range(1, len(run["all"].items) + 1))
            assert (said(run), KEY in all_that_shows(run)) == ([], False)

    with LiveFeed(1000) as feed:
        asyncio.run(main(feed))


def test_a_connection_that_has_gone_silent_is_replaced(serve):
    site = serve(in_turn(stream("id: 1\ndata: 1\n\n", stays_open=True), numbered([2]), END))
    run = graph_of(c.SSE("in", c.WebServer(address=site.address, timeout=0.3))).run_to_end()
    assert (run["all"].items, said(run)) == ([1, 2], [])


def test_behind_a_slow_step_the_buffer_is_bounded_and_a_resume_continues_with_the_next_event(tmp_path, monkeypatch):
    monkeypatch.setattr(listener, "MAX_MESSAGES", 100)
    store, clock = sw.FolderStore(tmp_path), VirtualClock()

    async def main(feed):
        async with running(graph_of(c.SSE("in", feed.url), slow(0.01)), store=store) as run:
            await until(lambda: len(run["all"].items) > 10 and run["in"].backlog > 1000, during=run)
            assert run["in"].backlog < 8000
            await run.suspend()
        assert len(run["all"].items) < 1000
        async with running(graph_of(c.SSE("in", feed.url), slow(0)), store=store, resume=True) as run:
            await until(lambda: len(run["all"].items) > 2000, during=run)
        assert (numbers_in(run)[:2000], said(run), said(run, "source.not_replayed")) == (list(range(1, 2001)), [], [])

    with LiveFeed(1, clock=clock) as feed:
        clock.move_to(20_000)
        asyncio.run(main(feed))


def test_tls_trusts_only_the_given_certificate(serve, certificate):  # noqa: F811 - the fixture
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(*certificate)
    site = serve(up_to(2), tls=tls)
    source = c.SSE("in", c.WebServer(address=site.address, ca_file=certificate[0]))
    assert graph_of(source).run_to_end()["all"].items == [1, 2]
    with pytest.raises(RunFailedError, match="is not trusted"):
        read(site)


def test_only_one_of_several_shards_listens_and_decides_the_guarantee(serve):
    site = serve(up_to(50))
    run = graph_of(c.SSE("in", site.address)).run_to_end(shards=3)
    assert (sorted(run["all"].items), len(site.requests)) == (list(range(1, 51)), 2)
    assert run.status().node("in").delivery.promised == "at least once"
    run = graph_of(c.SSE("in", serve(in_turn(stream("data: 1\n\n"), END)).address)).run_to_end(shards=3)
    assert run.status().node("in").delivery.promised == "at most once"


@pytest.mark.long
def test_the_same_graph_runs_on_workers(serve, tmp_path):
    async def main():
        source = c.SSE("in", serve(up_to(3000)).address)
        graph = sw.Graph("g", source >> sw.Count("n"))
        status = await graph.start(workers=2, store=sw.SqliteStore(tmp_path / "state.db")).done()
        assert status.node("n").items_in == {"in": 3000}
        assert status.node("n").delivery.guarantee == "at least once"

    asyncio.run(main())
