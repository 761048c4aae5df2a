"""The sink HTTPEndpoint delivers each item, or sends it to the port `error`."""

import asyncio
import json
import os
import signal
from contextlib import closing
from types import SimpleNamespace

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors.web.posting import destination
from streamweave_lab.errors import AwayError, GraphError, RunFailedError, ServerError
from tests.cluster.forked import forked_workers
from tests.systems.servers.web import HANG_UP, Reply, in_turn
from tests.systems.web.test_polling import KEY, SINCE, Table
from tests.waiting import until


class Inbox:
    """Stores the rows of each request for which `refuse` returns no status."""

    def __init__(self, refuse=lambda rows: None):
        self.refuse, self.rows = refuse, []

    def __call__(self, request):
        if status := self.refuse(rows := json.loads(request.body)):
            return Reply({"error": "not these"}, status)
        self.rows += rows
        return Reply(status=204)


def graph_of(address, items, **options):
    sink = c.HTTPEndpoint("out", address, **options)
    return sw.Graph("post", sw.Replay("in", items) >> sink, sink.error >> sw.Collect("bad"))


def pending(first, end, writer="one"):
    return Pending(writer, False, first, [b"%d" % n for n in range(first, end)], None)


def keys(site):
    return [each.headers["Idempotency-Key"] for each in site.requests]


@pytest.mark.parametrize("shards", [{}, {"shards": 3}])
def test_one_line_posts_arrays_in_order(serve, shards):
    site = serve(inbox := Inbox())
    graph_of(site.address, rows := [{"n": n} for n in range(2_000)]).run_to_end(**shards)
    assert inbox.rows == rows
    assert 1 < max(len(json.loads(each.body)) for each in site.requests) <= 500
    assert {each.headers["Content-Type"] for each in site.requests} == {"application/json"}


def test_a_body_may_be_json_lines_or_one_item(serve):
    site = serve(in_turn(b""))
    graph_of(site.address, ["a\nb", {"é": 1}], format="jsonl").run_to_end()
    assert b"".join(each.body for each in site.requests).decode() == '"a\\nb"\n{"é":1}\n'
    assert site.requests.pop().headers["Content-Type"] == "application/x-ndjson"
    site.requests.clear()
    for _ in range(2):
        graph_of(site.address, [{"n": 1}] * 2, batch=None).run_to_end()
    assert ([each.body for each in site.requests], len(set(keys(site)))) == ([b'{"n":1}'] * 4, 4)


@pytest.mark.parametrize("status", [400, 413, 422])
def test_refused_items_leave_by_error_and_the_others_arrive_once(serve, status):
    site = serve(inbox := Inbox(lambda rows: {7, 8, 63} & set(rows) and status))
    unwritable, *refused = graph_of(site.address, [float("nan"), *range(64)]).run_to_end()["bad"].items
    assert inbox.rows == [n for n in range(64) if n not in (7, 8, 63)]
    assert (isinstance(unwritable.error, ValueError), [each.item for each in refused]) == (True, [7, 8, 63])
    assert f"answered {status}" in str(refused[0].error)
    assert "not these" in str(refused[0].error)


def test_after_413_later_requests_are_smaller(serve):
    site = serve(inbox := Inbox(lambda rows: len(rows) > 100 and 413))
    graph_of(site.address, range(1_000, 6_000)).run_to_end()
    assert inbox.rows == list(range(1_000, 6_000))
    assert sum(len(json.loads(each.body)) > 100 for each in site.requests) <= 8


@pytest.mark.parametrize("ends", [(9, 9), (1, 9), (3, 9)])
def test_a_repeated_request_is_the_same_although_other_rows_wait(serve, ends):
    site = serve(in_turn(b"", HANG_UP, Reply(status=409), b""))
    posts = c.HTTPEndpoint("out", site.address, batch=2).destination()
    for _ in range(2):
        with pytest.raises(AwayError):
            posts.write(pending(0, 3))
    posts.write(pending(0, ends[0]))
    posts.write(pending(ends[0], ends[1]))
    posts.close()
    assert [json.loads(each.body) for each in site.requests] == [[0, 1], [2], [2], [2], [3, 4], [5, 6], [7, 8]]
    assert (len(set(keys(site)[1:4])), len(set(keys(site)))) == (1, 5)


def test_an_outage_during_the_search_for_refused_rows_forgets_nothing(serve):
    site = serve(inbox := Inbox(lambda rows: 503 if len(site.requests) == 5 else 0 in rows and 400))
    posts = c.HTTPEndpoint("out", site.address).destination()
    with pytest.raises(AwayError):
        posts.write(pending(0, 4))
    assert (list(posts.write(pending(0, 6)).refused), inbox.rows) == ([0], [1, 2, 3, 4, 5])
    site.answer = in_turn(Reply(status=409))
    with pytest.raises(ServerError, match="409"):
        posts.write(pending(6, 7))
    posts.close()


@pytest.mark.parametrize("before", [429, 500, 503])
def test_a_conflict_after_an_answer_that_has_passed_fails_at_once(serve, before):
    site = serve(in_turn(Reply(status=before), Reply(status=409)))
    with closing(c.HTTPEndpoint("out", site.address).destination()) as posts:
        with pytest.raises(AwayError):
            posts.write(pending(0, 2))
        with pytest.raises(ServerError, match=r"409 Conflict.*conflicts with what the server has"):
            posts.write(pending(0, 2))


@pytest.mark.parametrize("lost", [HANG_UP, Reply(status=504)])
def test_a_conflict_after_a_lost_answer_is_waited_out_only_for_a_while(serve, lost, monkeypatch):
    site = serve(in_turn(lost, Reply(status=429), conflict := Reply(status=409)))
    with closing(c.HTTPEndpoint("out", site.address).destination()) as posts:
        for _ in range(4):
            with pytest.raises(AwayError):
                posts.write(pending(0, 2))
        later = destination.SYSTEM_CLOCK.now() + 60
        monkeypatch.setattr(destination, "SYSTEM_CLOCK", SimpleNamespace(now=lambda: later))
        site.answer = in_turn(Reply(status=409, headers={"Retry-After": 2}), conflict)
        with pytest.raises(AwayError, match="asks to wait 2 s"):
            posts.write(pending(0, 2))
        with pytest.raises(ServerError, match="409"):
            posts.write(pending(0, 2))


@pytest.mark.parametrize("status", [401, 403, 404])
def test_a_wrong_token_or_address_fails_at_once(serve, status):
    site = serve(in_turn(Reply(f"{KEY} is unknown".encode(), status)))
    with pytest.raises(RunFailedError, match=f"answered {status}") as caught:
        graph_of(f"{site.address}?n=1&key={KEY}", [1]).run_to_end()
    assert (len(site.requests), KEY in f"{caught.value} {caught.value.__cause__!r}") == (1, False)


@pytest.mark.usefixtures("short_pauses")
def test_an_outage_holds_up_the_run_and_a_resume_loses_nothing(serve, tmp_path):
    site = serve(inbox := Inbox(lambda rows: rows[-1] >= 1_000 and 503))
    site.stop()
    graph = graph_of(site.address, range(3_000))

    async def main():
        run = graph.start(store=sw.FolderStore(tmp_path))
        await until(lambda: "no connection" in str(run.status().reasons), during=run)
        site.start()
        await until(lambda: "503" in str(run.status().reasons), during=run)
        assert not run.status().ready
        await run.stop()
        inbox.refuse = lambda _: None
        await graph.start(store=sw.FolderStore(tmp_path), resume=True).done()

    asyncio.run(main())
    assert set(inbox.rows) == set(range(3_000))


@pytest.mark.parametrize("options", [{"batch": 0}, {"batch": True}, {"format": "csv"}])
def test_a_wrong_argument_is_named(options):
    with pytest.raises(GraphError, match=next(iter(options))):
        c.HTTPEndpoint("out", "http://127.0.0.1", **options)


@pytest.mark.systems
@forked_workers()
def test_no_row_is_lost_between_two_apis_while_workers_are_killed(serve, tmp_path):
    table, inbox = Table(0, size=7, descending=True), Inbox()
    source = c.HTTP("api", c.WebServer(address=serve(table).address, token=KEY), **SINCE)
    graph = sw.Graph("copy", source >> c.HTTPEndpoint("out", (site := serve(inbox)).address + f"?key={KEY}"))

    async def main():
        run = graph.start(workers=2, shards=2, store=sw.SqliteStore(tmp_path / "state.db"))
        try:
            for turn in range(1, 5):
                await until(lambda: [each.state for each in run.status().shards] == ["running"] * 2, during=run)
                before, victim = len(inbox.rows), run.status().shards[turn % 2]
                table.rows = Table(301 * turn).rows
                await until(lambda before=before: len(inbox.rows) > before, during=run)
                os.kill(int(victim.worker.rpartition(":")[2]), signal.SIGKILL)
                await until(
                    lambda victim=victim: victim.worker not in [each.worker for each in run.status().shards], during=run
                )
            await until(lambda: {row["id"] for row in inbox.rows} == set(range(1204)), during=run)
            assert KEY not in repr(run.status())
        finally:
            await run.stop()

    asyncio.run(main())
    assert site.requests[-1].query == {"key": KEY}
