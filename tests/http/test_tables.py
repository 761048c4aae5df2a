"""An attached run has the tables, charts and DataFrames of its own process."""

from __future__ import annotations

import asyncio
import json
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import asdict, dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import httpx
import pandas as pd
import polars
import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.cli.service import service
from streamweave_lab.errors import NotHereError, RemoteError, UnreachableError
from streamweave_lab.http.client import client, polling, remote_tables
from streamweave_lab.http.client.remote_run import attach
from streamweave_lab.http.server import routes as app
from streamweave_lab.http.server import table_threads
from streamweave_lab.jupyter.tables.live import PageView
from streamweave_lab.tables_and_charts.remote import values
from streamweave_lab.tables_and_charts.rows import Query
from tests.http.helpers import NO_TLS, TOKEN, Process
from tests.jupyter.charts.page import Page
from tests.messages import mentions, wording
from tests.waiting import until, wait_until

READINGS = [
    {"sensor": "abc"[n % 3], "at": datetime(2024, 3, 1, tzinfo=UTC) + timedelta(minutes=n), "temp": n * 7 % 31 / 2}
    for n in range(300)
]


class Served:
    """A run of this process, and the same run as a client sees it."""

    def __init__(self, stack: ExitStack, local: Any, port: int = 0) -> None:
        self.local, self.server = local, stack.enter_context(local.serve(token=TOKEN, port=port))
        self.run = attach(self.server.url, TOKEN, verify=NO_TLS, timeout=60)
        stack.callback(self.run.detach)  # or the magics of later tests would find it


Serve = Callable[..., Served]


@pytest.fixture
def serving() -> Iterator[Serve]:
    with ExitStack() as stack:
        yield lambda local, **more: Served(stack, local, **more)


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The answers about tables and charts that cross the wire."""
    found, get = [], client.HttpClient.get

    async def noting(self: Any, path: str, **more: Any) -> Any:
        answer = await get(self, path, **more)
        if path.startswith(("/table", "/chart")):
            found.append(json.dumps(answer))
        return answer

    monkeypatch.setattr(client.HttpClient, "get", noting)
    return found


def ended(items: Any, sink: Any = None, config: Any = None, **options: Any) -> Any:
    return sw.Graph("g", sw.Replay("in", items) >> (sink or sw.Collect("t")), **options).run_to_end(config)


def answer_of(table: Any, query: Query | None = None) -> dict[str, Any]:
    """Return what a view of a table gets. The field `rest` is left out, because only a slow read adds it."""
    view = PageView(query or table._query, 0)
    table._answer({"v": view}, table._origin.ended)
    return {name: value for name, value in view.sent.items() if name != "rest"}


def looking(chart: Any, zoom: list[float] | None = None, page: Page | None = None) -> Page:
    page = page or Page(chart)
    page._view.query = chart._parse_query({"zoom": zoom, "asked": 0})
    wait_until(lambda: chart._answer({"v": page._view}, False) >= 0 and page.said[-1]["of"] is None)
    return page


# --- The same as in the run's process ---


def test_tables_charts_and_frames_are_those_of_the_runs_own_process(serving: Serve) -> None:
    source = sw.Replay("in", READINGS)
    sinks = [sw.Collect("all"), sw.Latest("last", key="sensor"), sw.Latest("warm", key=lambda row: row["temp"] > 5)]
    best = sw.TopK("best", 2, "temp", key="sensor")
    graph = sw.Graph("g", *(source >> each for each in sinks), source >> best >> sw.Count("n"))
    served = serving(graph.run_to_end())
    for name in ("all", "last", "warm", "best"):
        here, there = served.local[name], served.run[name]
        assert repr(there) == repr(here)
        for query in (Query(), Query("temp", True, "temp", 2, 1)):
            assert answer_of(there.table(), query) == answer_of(here.table(), query)
        for arguments in ({}, {"y": "temp", "kind": "hist"}):
            assert looking(there.plot(**arguments)).marks == Page(here.plot(**arguments)).look().marks
        pd.testing.assert_frame_equal(there.to_pandas(), here.to_pandas())
    assert polars.DataFrame(served.run["all"]).equals(polars.DataFrame(served.local["all"]))
    assert served.run["n"].to_pandas()["count"][0] == served.local["n"].count


def test_values_keep_their_types(serving: Serve) -> None:
    row = {
        "zoned": datetime(2024, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin")), "day": date(2024, 3, 1),
        "fine": pd.Timestamp("2024-03-01 00:00:00.000000001"), "span": timedelta(seconds=-1.5), "nan": float("nan"),
        "price": Decimal("1.10"), "raw": b"\xff\x00", "nested": {"dict": [1, (2, None)], 3: True}, "huge": 7**6000,
        "text": "é\udcff", 5: "x" * 70_000, **{f"c{n}": n for n in range(50)},
    }  # fmt: skip
    served = serving(ended([row, {"other": 1}]))
    there = served.run["t"]._table_origin.remote.columns()
    assert list(there) == [*row, "other"]
    assert there.pop("nan")[0] != there["other"][0]
    assert all(there[name] == [value, None] for name, value in row.items() if name not in ("nan", "zoned"))
    assert repr(there["zoned"][0]) == repr(row["zoned"])


def test_a_chart_gets_only_what_has_changed_and_the_detail_of_a_zoom(serving: Serve, sent: list[str]) -> None:
    rows = sw.Replay("in", [{"x": -1, "y": 0}] * 2, every=3600)
    local = sw.Graph("g", rows >> sw.Collect("t")).start(host="thread")
    held = wait_until(lambda: local["t"]._items)
    held += [{"x": n, "y": n * 7919 % 1000} for n in range(20_000)]
    served = serving(local)
    wait_until(lambda: served.run.status().state == "running")
    chart = served.run["t"].plot(x="x", y="y")
    page, asked = looking(chart), len(sent)
    held.append({"x": 20_000, "y": 5000})
    assert (20_000, 5000) in looking(chart, page=page).series()["y"]
    assert max(map(len, sent[:asked])) > 50_000 > 1000 > len(sent[-1])
    assert len([x for x, _ in looking(chart, [100, 200], page).series()["y"] if 100 <= x <= 200]) == 101
    before = page.series()
    chart._reading._name = "forgotten"
    assert looking(chart, [100, 200], page).series() == before
    local.ask("stop").result(60)


# --- What leaves the process ---


class Keys(sw.Config):
    key: SecretStr = SecretStr("hunter2hunter2")
    pin: SecretStr = SecretStr("48151623")


@dataclass
class Login:
    user: str
    n: int
    password: str = field(repr=False)


class Token(str):
    __slots__ = ()

    def __repr__(self) -> str:
        return "Token(...)"


def shown_by(served: Served) -> Any:
    node = served.run["t"]
    answer_of(node.table())
    looking(node.plot(kind="bar"))
    return node.to_pandas()


@pytest.mark.parametrize(
    "sink", [sw.Collect("t"), sw.Latest("t", key=lambda row: row["who"]), sw.TopK("t", 1, "n", key=lambda r: r["who"])]
)
def test_only_what_redact_allows_is_sent(serving: Serve, sent: list[str], sink: Any) -> None:
    flow = sw.Replay("in", [{"who": "alice", "n": 3}]) >> sink
    flow = flow >> sw.Count("end") if isinstance(sink, sw.TopK) else flow
    frame = shown_by(serving(sw.Graph("g", flow, redact=lambda _, row: {"n": row["n"]}).run_to_end()))
    assert frame["n"].tolist() == [3]
    assert "alice" not in "".join(sent)


def test_secrets_and_fields_without_a_repr_are_not_sent(serving: Serve, sent: list[str]) -> None:
    login = Login("hunter2hunter2", 1, "swordfish")
    odd = {"n": 2, "hunter2hunter2": 48151623, "in": [login, b"hunter2hunter2", ValueError("hunter2hunter2")]}
    odd["token"] = Token("swordfish")
    frame = shown_by(serving(ended([login, odd], config=Keys())))
    assert frame["user"][0] == "**********"
    assert frame["in"][1][1] == b"**********"
    assert not [word for word in ("hunter2", "48151623", "swordfish") if word in "".join(sent)]


@pytest.mark.parametrize("path", ["/table", "/table/values", "/table/check", "/chart"])
def test_nothing_is_sent_without_the_token(serving: Serve, path: str) -> None:
    url = serving(ended([1])).server.url + path
    assert httpx.get(url, params={"node": "t"}, verify=NO_TLS, timeout=60).status_code == 401


# --- Refusals ---


def test_what_does_not_fit_is_refused_with_the_remedy(serving: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    run = serving(ended(READINGS)).run
    table = run["t"].table()
    with pytest.raises(NotHereError, match=wording("a node without a table")):
        run["in"]
    with pytest.raises(ValueError, match=wording("sort='tmp' is not a column")):
        run["t"].table(sort="tmp")
    with pytest.raises(ValueError, match=wording("y='tmp' is not a column")):
        run["t"].plot(y="tmp")
    with pytest.raises(AttributeError, match=wording("an attached node has no items")) as caught:
        _ = run["t"].items
    assert isinstance(caught.value, sw.errors.NotHereError)
    wait_until(lambda: table.last)  # also after the last rows were read
    assert mentions(answer_of(table, Query("temp", start=10_001))["problem"], "a far page of sorted rows")
    monkeypatch.setattr(values, "MOST_BYTES", 1000)
    with pytest.raises(ValueError, match=wording("more than 0.001 MB in 300 rows")):
        run["t"].to_pandas()
    monkeypatch.setattr(values, "MOST_ROWS", 299)
    with pytest.raises(ValueError, match=wording("too many rows to send")):
        run["t"].to_pandas()


@pytest.mark.parametrize(
    ("path", "query"),
    [("/table", "[]"), ("/table", "{"), ("/table", '{"rows":201}'), ("/table", '{"start":-1}'), ("/chart", "{}")],
)
def test_a_query_that_cannot_be_used_is_refused(asking: httpx.Client, path: str, query: str) -> None:
    name = asking.get("/status").json()["nodes"][-1]["name"]
    assert asking.get(path, params={"node": name, "query": query}).status_code == 422


def test_an_older_server_is_named_as_such(serving: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    app._description()  # it is kept for all servers, so it must be made from the whole table
    monkeypatch.setattr(app, "TABLE", tuple(each for each in app.TABLE if not each.path.startswith("/table")))
    with pytest.raises(RemoteError, match=wording("an older release sends no tables")):
        serving(ended([1])).run["t"]


def test_a_server_forgets_the_chart_that_asked_longest_ago_and_those_that_ask_no_more(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(table_threads, "CHART_SECONDS", 0.0)

    async def main() -> None:
        kept = table_threads.TableThreads()
        for number in range(table_threads.MAX_CHARTS + 1):
            kept.keep_chart(number, "points")
        assert (kept.take_chart(0), kept.take_chart(1)) == (None, "points")
        await asyncio.sleep(0.001)
        assert kept.take_chart(2) is None

    asyncio.run(main())


# --- A process that is slow, gone, or back ---


def test_a_loop_does_not_wait_for_rows_that_do_not_come(serving: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remote_tables, "LOOP_SECONDS", 0.1)
    free = threading.Event()
    free.set()
    run = serving(ended(READINGS, redact=lambda _, row: free.wait(60) and row)).run
    free.clear()

    async def cell() -> Any:
        table, chart = run["t"].table(sort="temp"), run["t"].plot()
        assert "does not answer in time" in table._repr_mimebundle_()[0]["text/html"]
        assert "is in another process" in chart._repr_mimebundle_()[0]["text/html"]
        return table

    table = asyncio.run(cell())
    free.set()
    assert wait_until(lambda: table.last)["page"]["total"] == 300


def test_an_ended_run_keeps_its_rows_and_never_shows_those_of_the_next(serving: Serve, tmp_path: Path) -> None:
    served = serving(ended(READINGS))
    table, chart = served.run["t"].table(), served.run["t"].plot()
    wait_until(lambda: table.last and chart._is_final)
    serving(sw.Graph("g", sw.Replay("in", [1]) >> sw.Collect("t")).start(host="thread"), port=served.server.port)
    answer = answer_of(table, Query(sort="temp"))
    assert (answer["page"]["total"], answer["query"]) == (300, asdict(Query()))
    assert "can show only these rows" in answer["problem"]
    assert "300 rows" in chart.save(tmp_path / "chart.html").read_text()
    with pytest.raises(UnreachableError, match=wording("a newer run is served at this address")):
        served.run["t"].to_pandas()


@pytest.mark.parametrize("has_table", [False, True])
def test_a_service_stays_for_the_last_rows_only_if_it_has_sent_tables(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, has_table: bool
) -> None:
    monkeypatch.setattr(service, "LINGER_SECONDS", 0.0)
    monkeypatch.setattr(service, "LAST_ROWS_SECONDS", 3600.0)
    (tmp_path / "token").write_text(TOKEN)
    graph = sw.Graph("g", sw.Replay("in", [1, 2], every=3600) >> sw.Collect("t"))
    local, shown = graph.start(host="thread"), []
    headless = service.Headless(graph, serving=service.Serving("127.0.0.1", 0, tmp_path / "token"))
    monkeypatch.setattr(service, "_finish_requests", lambda: asyncio.sleep(0))
    monkeypatch.setattr(service.Serving, "announce", lambda _, __, server: shown.append(server.url))

    def client_and_end() -> None:
        if has_table:
            node = attach(shown[0], TOKEN, verify=NO_TLS, timeout=60)["t"]
            shown.extend([node.table(), node.plot()])
        local.ask("drain").result(60)

    async def serve() -> None:
        async with headless._served(local):
            await asyncio.to_thread(client_and_end)

    async def main() -> None:
        served = asyncio.create_task(serve())
        if not has_table:
            await asyncio.wait_for(served, 60)
            return
        await until(lambda: shown[1:] and shown[1].last and shown[2]._is_final)
        assert not served.done()
        assert shown[1].last["page"]["total"] == len(local["t"].items)
        assert shown[1].last["page"]["note"] == wording("the last rows of an attached run")
        assert mentions(shown[2]._drawing.note, "the last rows of an attached run")

    asyncio.run(main())


@pytest.mark.systems
def test_a_table_and_a_chart_outlive_a_killed_process_and_go_on_with_the_next(
    process: Process, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(polling, "LONGEST_RETRY", 0.2)
    run = process.attach()
    table, chart = run["board"].table(sort="value"), run["board"].plot()
    first = wait_until(lambda: (page := answer_of(table).get("page")) and page["total"] == 3 and page)
    wait_until(lambda: answer_of(table)["page"] != first)
    page = looking(chart)
    process.kill()
    # The kill can cut a request that is under way. Only the next request finds that the process is gone.
    wait_until(lambda: "no process listens there" in "".join(run.status().reasons))
    for said in (answer_of(table), looking(chart, page=page).said[-1]):
        assert "no process listens there. This goes on by itself" in said["problem"]
    assert answer_of(table)["page"]["total"] == len(page.marks) == 3
    assert "newer rows may be missing" in chart.save(tmp_path / "chart.html").read_text()
    with pytest.raises(UnreachableError, match="no process listens there"):
        run["board"].to_pandas()
    process.start()
    wait_until(lambda: "problem" not in answer_of(table) and not looking(chart, page=page).said[-1]["problem"])
    assert "was started again" in answer_of(table)["page"]["note"]
    assert "was started again" in page.said[-1]["note"]
    run.detach()
    assert "has been detached" in answer_of(table)["problem"]


@pytest.mark.long
def test_a_frozen_process_is_given_up_when_its_status_stays_away(process: Process) -> None:
    node = process.attach()["board"]
    process.pause()
    with pytest.raises(UnreachableError, match="does not answer"):
        node.to_pandas()
    process.send(signal.SIGCONT)
    assert len(wait_until(lambda: answer_of(node.table()).get("page"))["columns"]) == 2
