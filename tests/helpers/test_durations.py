"""Text and timedeltas go wherever seconds go."""

import asyncio
import inspect
import re
from datetime import timedelta
from decimal import Decimal
from fractions import Fraction
from itertools import count

import click
import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.cluster_run import ClusterRun
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.durations import as_seconds
from streamweave_lab.http.client.remote_run import RemoteRun, attach
from streamweave_lab.http.server.server import Server
from streamweave_lab.ops.metrics.otel import Export
from streamweave_lab.testing import Drive, drills
from streamweave_lab.testing.loop import run_virtual
from tests.promises import commands


@pytest.mark.parametrize(
    ("duration", "seconds"),
    [
        ("5min", 300), (" 2 min ", 120), ("1h30m", 5400), ("1 hour 30 minutes", 5400), ("500ms", 0.5), ("1.5s", 1.5),
        ("2 days", 172_800), ("1d", 86_400), ("1D", 86_400), ("1H", 3600), ("1w", 604_800), ("1.1h", 3960), ("0s", 0),
        ("300ms", 0.3), ("250µs", 0.00025), ("-1h30m", -5400), ("PT5M", 300), ("P1DT0.5S", 86_400.5),
        ("P2W", 1_209_600),
        (timedelta(minutes=5), 300), (timedelta(milliseconds=-100), -0.1), (pd.Timedelta("1s 5ns"), 1.000000005),
        (np.timedelta64(5, "m"), 300), (np.timedelta64(3, "100ms"), 0.3), (np.timedelta64(10**9, "ns"), 1),
        (300, 300), (300.0, 300.0), (np.int64(3), 3.0), (Fraction(1, 2), 0.5), (Decimal("1.5"), 1.5),
    ],
    ids=repr,
)  # fmt: skip
def test_a_duration_is_read_exactly(duration, seconds):
    assert repr(as_seconds("node", "lag", duration)) == repr(seconds)


@pytest.mark.parametrize(
    ("duration", "remedy"),
    [
        ("5M", 'write "5min" for minutes'),
        *((each, "no fixed length") for each in ("1 month", "2y", "1MS", "P5M", "P1Y", np.timedelta64(1, "M"))),
        ("300", 'write "300s" or the number 300'),
        ("5 mni", "the unit 'mni' is unknown"),
        *((each, 'such as "500ms"') for each in ("", "min", "1h30", "1h-5m", "P", "PT", "P1DT", "1s" * 100, "00:05")),
        *((each, 'such as "500ms"') for each in (None, True, [5], pd.NaT, np.timedelta64("NaT", "s"))),
    ],
    ids=lambda value: repr(value)[:20],
)
def test_what_is_no_duration_is_refused_with_its_place_and_the_remedy(duration, remedy):
    with pytest.raises(GraphError, match=f"^node: lag must be a duration, not .*{re.escape(remedy)}"):
        as_seconds("node", "lag", duration)


INSTANTS = {"time", "times", "frontier", "now", "when", "instant", "until", "taken_at"}
OTHER_NUMBERS = {"base", "exponent", "speed", "share", "shares", "ge", "gt", "le", "lt"}
NO_DURATIONS = {
    "Call.__init__ backoff",  # a factor
    "Call.__init__ rate",  # calls a second
    "Rate.__init__ limit",  # calls or costs a second
    "Expect.__init__ at_least",  # a share
    "HTTP.__init__ start",  # a cursor
    "IncidentStatus.__init__ began",  # a moment
    "IncidentStatus.__init__ ended",  # a moment
    "Kafka.__init__ start",  # a moment
    "Redis.__init__ start",  # a moment
    "Retry.__init__ backoff",  # a factor
    "SplitReader.read timeout",  # the package gives it
    "Export.__init__ every",  # the package gives it
}
TYPED_APART = (sw.Tumbling, sw.Sliding, sw.Session, sw.ProcessingTime, sw.Supervision)  # dataclasses; see DRAWN
ROWS = (sw.WindowResult, sw.Pane, sw.Status)


def public_functions():
    things = [getattr(module, name) for module in (sw, sw.connectors, sw.testing) for name in module.__all__]
    for thing in (*things, ClusterRun, RemoteRun, Server, Export, attach, drills.begin):
        if inspect.isfunction(thing):
            yield thing
        elif inspect.isclass(thing) and thing not in TYPED_APART + ROWS:
            members = inspect.getmembers(thing, inspect.isfunction)
            yield from (each for name, each in members if name == "__init__" or not name.startswith("_"))


def test_no_public_argument_takes_only_a_number_of_seconds():
    plain = {
        f"{function.__qualname__} {name}"
        for function in public_functions()
        for name, annotation in inspect.get_annotations(function).items()
        if re.search(r"\bfloat\b", str(annotation)) and not str(annotation).startswith("Callable")
        if name not in {"return", *INSTANTS, *OTHER_NUMBERS}
    }
    assert plain == NO_DURATIONS


def anything(*_):
    return 0


DRAWN = {
    "Batches": lambda d: sw.Batches("n", seconds=d),
    "CombineLatest": lambda d: sw.CombineLatest("n", "a", "b", in_order=True, every=d, expire_after=d),
    "Debounce": lambda d: sw.Debounce("n", d),
    "Deduplicate": lambda d: sw.Deduplicate("n", anything, d, expire_after=d),
    "Delay": lambda d: sw.Delay("n", d),
    "Enrich": lambda d: sw.Enrich("n", anything, key="a", table_key="a", within=d, every=d, expire_after=d),
    "IntervalJoin": lambda d: sw.IntervalJoin("n", "a", "a", within=(d, d), every=d),
    "KeyedStep": lambda d: sw.KeyedStep("n", key="a", expire_after=d),
    "Latest": lambda d: sw.Latest("n", expire_after=d),
    "Merge": lambda d: sw.Merge("n", every=d),
    "Reduce": lambda d: sw.Reduce("n", anything, initial=0, expire_after=d),
    "Retry": lambda d: sw.Retry("n", anything, delay=d, max_delay=d),
    "Throttle": lambda d: sw.Throttle("n", 1, d),
    "TopK": lambda d: sw.TopK("n", 1, "a", expire_after=d),
    "Window": lambda d: sw.Window("n", anything, sw.Tumbling("1h"), allowed_lateness=d, early=d),
    "Tumbling": lambda d: sw.Tumbling(seconds=d, offset=d),
    "Sliding": lambda d: sw.Sliding(seconds=d, every=d, offset=d),
    "Session": lambda d: sw.Session(gap=d),
    "ProcessingTime": sw.ProcessingTime,
    "Supervision": lambda d: sw.Supervision(backoff=d, quiet=d),
    "Queue": lambda d: sw.Queue("n", time="a", lag=d, idle_after=d, ahead=d).advance_when_silent(after=d),
    "Replay": lambda d: sw.Replay("n", [], time="a", lag=d, idle_after=d, ahead=d, every=d),
    "SplitSource": lambda d: sw.SplitSource("n", lag=d, idle_after=d),
    "HostMetrics": lambda d: sw.connectors.HostMetrics("n", every=d),
    "NYCFlights": lambda d: sw.connectors.NYCFlights("n", lag=d, idle_after=d),
    "CSVFile": lambda d: sw.connectors.CSVFile("n", "rows.csv", max_seconds=d),
    "JSONLinesFile": lambda d: sw.connectors.JSONLinesFile("n", "rows.jsonl", max_seconds=d),
    "ParquetFile": lambda d: sw.connectors.ParquetFile("n", "rows.parquet", max_seconds=d),
}


def numbers_in(made):
    kinds = int | float | str | timedelta | sw.Tumbling | tuple
    return {name: value for name, value in vars(made).items() if isinstance(value, kinds) and name != "_arguments"}


@pytest.mark.parametrize("make", DRAWN.values(), ids=DRAWN)
def test_a_node_keeps_a_duration_as_it_keeps_its_seconds(make):
    assert numbers_in(make("2min")) == numbers_in(make(timedelta(minutes=2))) == numbers_in(make(120))
    with pytest.raises(GraphError, match="must be a duration, not 'soon'"):
        make("soon")


def test_a_size_with_a_unit_needs_no_keyword():
    assert sw.Tumbling("5min") == sw.Tumbling(np.timedelta64(5, "m")) == sw.Tumbling(seconds=300)
    assert sw.Sliding("1h", "1min") == sw.Sliding("1h", every=60) == sw.Sliding(seconds=3600, every=60)
    assert sw.Session(timedelta(minutes=1)) == sw.Session(gap=60)


def test_open_windows_resume_with_their_size_written_as_text(tmp_path):
    def run(times, size, at_end):
        path = sw.Replay("times", times, time=float) >> sw.Window("n", sw.count(), size) >> sw.Collect("out")
        store = sw.SqliteStore(tmp_path / "state.db")
        return sw.Graph("kept", path).run_to_end(store=store, resume=True, at_end=at_end)["out"].items

    assert run([1, 2], sw.Tumbling(seconds=300), "suspend") == []
    assert run([1, 2, 3], sw.Tumbling("5min"), "close") == [(None, 0, 300, 3)]


def test_a_timeout_of_a_key_and_the_clock_of_a_drive_take_durations():
    class Reminder(sw.KeyedStep):
        def on_item(self, item):
            self.after("2min")

        def on_timeout(self, now):
            self.emit(self.out, self.key)

    drive = Drive(Reminder("n", key="user")).batch([{"user": "ann"}])
    assert drive.sleep("119s").out["out"] == []
    assert drive.sleep(timedelta(seconds=2)).out["out"] == ["ann"]


class Settings(sw.Config):
    limit: int = sw.live(1)


def test_the_verbs_of_a_run_take_durations(tmp_path):
    async def main():
        path = sw.Replay("ticks", count(), every="10s") >> sw.Delay("later", "1d") >> sw.Count("end")
        graph, loop = sw.Graph("slow", path, drills=True), asyncio.get_running_loop()
        run = graph.start(Settings(), store=sw.SqliteStore(tmp_path / "state.db"), checkpoint_every="1h")
        with pytest.raises(GraphError, match="drain: timeout must be a duration"):
            await run.drain("soon")
        began = loop.time()
        await run.tap("ticks.out", 1000, "1min")
        await run.configure({"limit": 2}, "1min")
        await run.rollback(verify=timedelta(minutes=1))
        drills.begin(run, "delay", "later", seconds="1s", lasting="1min").end()
        await run.pause()
        await run.step(timeout="1s")
        await run.resume()
        assert not (await run.drain("1min")).complete
        return loop.time() - began

    assert run_virtual(main()) == pytest.approx(240, abs=15)  # in virtual time


def test_the_verbs_of_a_remote_run_take_durations():
    token, orders = "a-token-that-is-long-enough-for-a-test", sw.Queue("orders")
    local = sw.Graph("served", orders >> sw.Count("end")).start(host="thread")
    with local.serve(token=token, verify="1s") as server:
        run = sw.attach(server.url, token, timeout="1min")
        run.ask("tap", pattern="orders.out", seconds="10ms").result(60)
        assert asyncio.run(run.drain(timedelta(minutes=1))).complete
        run.detach()


def options_for_seconds(command, context=None):
    yield from (each for each in command.params if each.metavar == "SECONDS")
    for name in command.list_commands(context) if isinstance(command, click.Group) else ():
        yield from options_for_seconds(command.get_command(context, name), context)


def test_every_option_of_the_command_for_seconds_takes_a_duration():
    options = list(options_for_seconds(main := commands.main(), click.Context(main)))
    assert len(options) > 15
    for option in options:
        assert option.type.convert("2min", option, None) == option.type.convert("120", option, None) == 120
        with pytest.raises(click.BadParameter, match='write "5min" for minutes'):
            option.type.convert("5M", option, None)
        if isinstance(option.type, click.IntRange):
            with pytest.raises(click.BadParameter, match="whole number of seconds"):
                option.type.convert("1500ms", option, None)
