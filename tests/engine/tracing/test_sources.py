"""Every kind of source is traced as a run would read it, or is refused with a way out that works."""

import gzip
import itertools
import json
import os
import socket

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.errors import GraphError, RunFailedError
from tests.messages import wording

ROWS = [{"id": n, "t": t} for n, t in enumerate([1, 7, 12, 3, 25, 26], 1)]
CSV = "id,t\n" + "".join(f"{row['id']},{row['t']}\n" for row in ROWS)
JSON_LINES = "".join(f"{json.dumps(row)}\n" for row in ROWS)


def graph_of(source, *more):
    tens = sw.Window("tens", sw.count(), sw.Tumbling("10s"))
    return sw.Graph("g", source >> tens >> sw.Collect("out"), tens.late >> sw.Collect("late"), *more)


def written(path, content):
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    return path


def saved(path, write):
    write(pd.DataFrame(ROWS), path)
    return path


def folder_of_two(folder, **options):
    written(folder / "a.csv", "id,t\n1,1\n3,12\n4,3\n")
    written(folder / "b.csv", "id,t\n2,7\n5,25\n6,26\n")
    return c.CSV("rows", folder, time="t", **options)


class Listed(sw.Source):
    """Returns `at_once` items, however few were asked for."""

    time = "t"
    at_once = 1

    def poll(self, limit):
        items = ROWS[self.position : self.position + self.at_once]
        self.position += len(items)
        return items or sw.END

    def seek(self, position):
        self.position = position


class Generous(Listed):
    at_once = 4


TRACED = {
    "list": lambda _: sw.Replay("rows", ROWS, time="t"),
    "csv": lambda at: c.CSV("rows", written(at / "a.csv", CSV), time="t"),
    "generous": lambda _: Generous("rows"),
    "paced": lambda _: sw.Replay("rows", ROWS, time="t", speed=0.001),
    "folder": folder_of_two,
    "own": lambda _: Listed("rows"),
    "every": lambda _: sw.Replay("rows", ROWS, time="t", every="1h", idle_after=5),
    "silent": lambda _: sw.Replay("rows", ROWS, time="t", every=20).advance_when_silent(after=2),
    "pandas": lambda _: sw.Replay("rows", pd.DataFrame(ROWS), time="t"),
    "polars": lambda _: sw.Replay("rows", pl.DataFrame(ROWS), time="t"),
    "arrow": lambda _: sw.Replay("rows", pa.Table.from_pylist(ROWS), time="t"),
    "gzip": lambda at: c.CSV("rows", written(at / "a.csv.gz", gzip.compress(CSV.encode())), time="t"),
    "jsonl": lambda at: c.JSONLines("rows", written(at / "a.jsonl", JSON_LINES), time="t"),
    "json": lambda at: c.JSONArray("rows", written(at / "a.json", json.dumps(ROWS)), time="t"),
    "parquet": lambda at: c.Parquet("rows", saved(at / "a.parquet", pd.DataFrame.to_parquet), time="t"),
    "feather": lambda at: c.Arrow("rows", saved(at / "a.arrow", pd.DataFrame.to_feather), time="t"),
    "xlsx": lambda at: c.XLSX("rows", saved(at / "a.xlsx", lambda f, path: f.to_excel(path, index=False)), time="t"),
    "logfmt": lambda at: c.Logfmt(
        "rows", written(at / "a.log", "".join(f"t={row['t']}\n" for row in ROWS)), time=lambda row: float(row["t"])
    ),
}


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("kind", TRACED)
def test_a_source_gives_the_results_of_a_run_and_is_cut_exactly(kind, tmp_path):
    graph = graph_of(TRACED[kind](tmp_path))
    whole, cut = graph.trace(items=6), graph.trace(items=5)
    run = graph.run_to_end()
    assert whole.results == {"out": run["out"].items, "late": run["late"].items}
    assert (len(whole.items), whole.failure, cut.items) == (6, None, whole.items[:5])
    assert "more items" not in repr(whole)
    assert "rows has more items" in repr(cut)


FOLLOWED = {
    "csv": lambda at: c.CSV("rows", written(at / "a.csv", CSV), time="t", follow=True),
    "folder": lambda at: folder_of_two(at, follow=True),
    "parquet": lambda at: c.Parquet(
        "rows", saved(at / "a.parquet", pd.DataFrame.to_parquet).parent, time="t", follow=True
    ),
}


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("kind", FOLLOWED)
def test_a_followed_file_is_traced_as_far_as_it_is_written(kind, tmp_path):
    trace = graph_of(FOLLOWED[kind](tmp_path)).trace()
    assert sorted(row["id"] for row in trace.items) == [1, 2, 3, 4, 5, 6]
    assert "rows may get more items" in repr(trace)
    assert trace.why(trace.results["out"][-1]).is_cut_short


@pytest.mark.long
@pytest.mark.parametrize("options", [{}, {"speed": 60}, {"start": "2013-12-30"}])
@pytest.mark.parametrize("sample", ["NYCFlights", "NYCWeather"])
def test_the_sample_sources_are_traced(sample, options):
    source = getattr(c, sample)("rows", **options, limit=50)
    graph = sw.Graph("g", source >> sw.Collect("out"))
    assert repr(graph.trace().results["out"]) == repr(graph.run_to_end()["out"].items)


def test_a_bad_line_is_an_item_that_leaves_by_the_error_port(tmp_path):
    rows = c.CSV("rows", written(tmp_path / "a.csv", "id,t\n1,1\n2,2,2\n3,\n4,4\n"), time="t")
    trace = graph_of(rows, rows.error >> sw.Collect("bad")).trace()
    assert [trace.follow(n=n).ends for n in (2, 3)] == [{"rows": "refused", "bad": "sink"}] * 2
    assert "line 3" in repr(trace.follow(n=2))
    assert trace.why(trace.results["out"][0]).numbers == [1, 4]
    assert graph_of(rows).trace().failure.startswith("rows failed with")


def test_what_a_source_emits_or_rejects_counts_towards_the_cut():
    class Noisy(sw.Source):
        def poll(self, limit):
            self.position += 1
            self.reject(-self.position, ValueError("odd"))
            self.emit(self.out, 100 + self.position)
            return [self.position]

        def seek(self, position):
            self.position = position

    noisy = Noisy("rows")
    trace = sw.Graph("g", noisy >> sw.Collect("out"), noisy.error >> sw.Count("bad")).trace(items=5)
    assert len(trace.items) == len(trace.results["out"]) + len(trace.results["bad"]) == 5


@pytest.fixture
def server():
    """The address of a socket to which nobody may connect."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()


async def async_rows():
    yield ROWS[0]


class Streamed(sw.AsyncSource):
    time = "t"
    lag = "0s"

    async def stream(self):
        yield ROWS


class Live(sw.Source):
    time = "t"

    def poll(self, limit):
        raise AssertionError


class LiveWithEmptySeek(Live):
    def seek(self, position):
        """Do nothing, as the manual advises for a live source."""


def pipe(at):
    os.mkfifo(at / "pipe")
    return at / "pipe"


REFUSED = {
    "queue": lambda *_: sw.Queue("rows", time="t"),
    "generator": lambda *_: sw.Replay("rows", (row for row in ROWS), time="t"),
    "empty seek": lambda *_: LiveWithEmptySeek("rows"),
    "no seek": lambda *_: Live("rows"),
    "url": lambda _, server: c.CSV("rows", f"http://{server}/a.csv", time="t"),
    "async generator": lambda *_: sw.Replay("rows", async_rows(), time="t"),
    "redis": lambda _, server: c.Redis("rows", f"redis://{server}", "s", time="t"),
    "async": lambda *_: Streamed("rows"),
    "pipe": lambda at, _: c.CSV("rows", pipe(at), time="t"),
    "kafka": lambda _, server: c.Kafka("rows", server, "topic", time="t", follow=False),
    "mqtt": lambda _, server: c.MQTT("rows", f"mqtt://{server}", "topic", time="t"),
    "http": lambda _, server: c.HTTP("rows", f"http://{server}/", time="t"),
    "sse": lambda _, server: c.SSE("rows", f"http://{server}/", time="t"),
    "websocket": lambda _, server: c.WebSocket("rows", f"ws://{server}/", time="t"),
}


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("kind", REFUSED)
def test_a_live_source_is_refused_and_its_way_out_works(kind, tmp_path, server):
    graph = graph_of(REFUSED[kind](tmp_path, server))
    with pytest.raises(GraphError, match=wording("a trace of a live source")):
        graph.trace()
    expected = graph_of(sw.Replay("rows", ROWS, time="t")).trace().results
    for items in (ROWS, pd.DataFrame(ROWS), iter(ROWS)):
        assert graph.trace(inputs={"rows": items}).results == expected


def test_given_items_get_the_index_as_time_and_the_pace_of_their_source():
    frame = pd.DataFrame({"v": [1, 2, 3]}, index=pd.date_range("2024-01-01", periods=3, freq="h"))
    rows = sw.Replay("rows", frame, time="index", zone="UTC", every=10)
    graph = sw.Graph("g", rows >> sw.Debounce("calm", 5) >> sw.Collect("out"))
    assert graph.trace(inputs={"rows": frame[1:]}).results["out"] == graph.run_to_end()["out"].items[1:]


def test_endless_given_items_are_cut():
    trace = sw.Graph("g", sw.Queue("rows") >> sw.Count("n")).trace(items=3, inputs={"rows": itertools.count()})
    assert trace.items == [0, 1, 2]


def test_an_async_step_is_refused_and_its_way_out_works():
    async def ask(item):
        raise AssertionError

    rows = sw.Replay("rows", [1])
    for step in (sw.MapAsync("ask", ask, concurrency=2), sw.Retry("ask", ask)):
        with pytest.raises(GraphError, match=wording("a trace of an async step")):
            sw.Graph("g", rows >> step >> sw.Count("n")).trace()
    assert sw.Graph("g", rows >> sw.Map("ask", lambda item: item) >> sw.Count("n")).trace().results == {"n": [1]}


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"items": 0}, wording("a trace of too many or too few items")),
        ({"items": 10_001}, wording("a trace of too many or too few items")),
        ({"items": ROWS}, wording("a trace of too many or too few items")),
        ({"inputs": ROWS}, wording("inputs of a trace without the name of a source")),
        ({"inputs": {"tens": ROWS}}, wording("inputs of a trace without the name of a source")),
        ({"inputs": {"rows": "a.csv"}}, wording("inputs of a trace have the wrong type")),
        ({"inputs": {"rows": ROWS[0]}}, wording("inputs of a trace have the wrong type")),
        ({"inputs": {"rows": 5}}, wording("inputs of a trace have the wrong type")),
    ],
)
def test_wrong_arguments_are_refused(arguments, message):
    with pytest.raises(ValueError, match=message):
        graph_of(sw.Replay("rows", ROWS, time="t")).trace(**arguments)


def test_a_missing_file_is_named(tmp_path):
    graph = graph_of(c.CSV("rows", written(tmp_path / "gone.csv", CSV), time="t"))
    (tmp_path / "gone.csv").unlink()
    with pytest.raises(RunFailedError, match=r"'rows'.*gone\.csv"):
        graph.trace()


def test_settings_and_tuning_hold_also_for_given_items(tmp_path):
    rows = sw.Replay("rows", ROWS, time="t", speed=1)
    valid = sw.Filter("valid", sw.col("id") >= sw.setting("least", 1))
    tens = sw.Window("tens", sw.count(), sw.Tumbling("10s"))
    graph = sw.Graph("g", rows >> valid >> tens >> sw.Collect("out"))
    config = written(tmp_path / "c.toml", 'least = 2\n[tune.rows]\nlag = "9s"\nspeed = 5\n')
    assert graph.trace().why(n=1).numbers == [1, 2]
    for inputs in (None, {"rows": ROWS}):
        origin = graph.trace(config, inputs=inputs).why(n=1)
        assert origin.numbers == [2, 4]
        assert "(time 25 s, lag 9 s)" in repr(origin)


class OwnSink(sw.Sink):
    def opened(self):
        raise AssertionError

    def on_item(self, item):
        raise AssertionError


class OwnNode(sw.Node):
    in_: sw.In

    def on_batch(self, port, batch):
        raise AssertionError


async def async_write(item):
    raise AssertionError


SINKS = {
    "csv": lambda at, _: c.CSVFile("out", at / "a.csv"),
    "function": lambda at, _: sw.ForEach("out", lambda item: (at / "called").touch()),
    "sqlite": lambda at, _: c.SQLiteTable("out", at / "a.db", "t"),
    "jsonl": lambda at, _: c.JSONLinesFile("out", at / "a.jsonl"),
    "async": lambda *_: sw.ForEach("out", async_write, concurrency=2),
    "sink": lambda *_: OwnSink("out"),
    "node": lambda *_: OwnNode("out"),
    "parquet": lambda at, _: c.ParquetFile("out", at / "a.parquet"),
    "redis": lambda _, server: c.RedisStream("out", f"redis://{server}", "s"),
    "arrow": lambda at, _: c.ArrowFile("out", at / "a.arrow"),
    "postgres": lambda _, server: c.PostgresTable("out", f"postgresql://{server}/db", "t"),
    "kafka": lambda _, server: c.KafkaTopic("out", server, "topic"),
    "mqtt": lambda _, server: c.MQTTTopic("out", f"mqtt://{server}", "topic"),
    "http": lambda _, server: c.HTTPEndpoint("out", f"http://{server}/"),
    "websocket": lambda _, server: c.WebSocketOut("out", f"ws://{server}/"),
}


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("kind", SINKS)
def test_no_sink_is_opened(kind, tmp_path, server):
    sink = SINKS[kind](tmp_path, server)
    trace = sw.Graph("g", sw.Replay("rows", ROWS) >> sink.in_).trace()
    assert (trace.results, trace.failure) == ({"out": ROWS}, None)
    assert not list(tmp_path.iterdir())
