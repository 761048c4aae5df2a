"""Where a breakpoint stops, how the run goes on, and what a condition may see."""

import asyncio
from dataclasses import dataclass, field
from datetime import date
from functools import wraps

import httpx
import msgspec
import pandas as pd
import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.engine.breakpoints.comparison import as_data
from streamweave_lab.errors import IllegalMoveError, RunFailedError, StateError
from streamweave_lab.http.server.server import serve
from streamweave_lab.jupyter.static_view import static_view
from streamweave_lab.testing.loop import run_virtual
from tests.verbs.test_table import FIRST_MEMBERS

BAD = [0, 2500, 2501, 2510, 2999]
ROWS = [{"n": n, "price": -1 if n in BAD else 1} for n in range(3000)]
NEGATIVE = sw.col("price") < 0
AS_DATA = {"field": "price", "op": "<", "value": 0}
KEY = "hunter2-0123456789abcdef"

pytestmark = pytest.mark.filterwarnings("ignore:.*the breakpoint at")


def virtually(test):
    return wraps(test)(lambda **fixtures: run_virtual(asyncio.wait_for(test(**fixtures), 200)))


def shop(rows=ROWS, **options):
    steps = sw.Replay("rows", rows) >> sw.Map("parse", lambda row: row) >> sw.Map("tax", lambda row: row)
    return sw.Graph("shop", steps >> sw.Collect("out"), **options)


def got(run, node):
    return sum(run.status().node(node).items_in.values())


async def hits(run, when, at="parse.out"):
    await run.pause(when=when, at=at)
    found = []
    while hit := await run.breakpoint_hit():
        found.append(hit.item)
        await run.resume()
    return found


async def at_second_hit(graph, **options):
    run = graph.start(**options)
    await run.pause(when=NEGATIVE & (sw.col("n") > 0), at="parse.out")
    await run.breakpoint_hit()
    return run


def problems(run):
    return [each.message for each in run.events if each.event == "data.breakpoint_problem"]


@pytest.mark.parametrize("when", [NEGATIVE, AS_DATA, lambda row: row["price"] < 0])
@pytest.mark.parametrize("on_columns", [False, True])
@virtually
async def test_each_branch_has_the_items_before_a_hit_and_a_step_adds_that_item(when, on_columns):
    rows = sw.Replay("rows", pd.DataFrame(ROWS) if on_columns else ROWS)
    run = sw.Graph("fan", *(rows >> sw.Filter(x, sw.col("n") >= 0) >> sw.Count(f"{x}s") for x in "abc")).start()
    await run.pause(when=when, at="rows.out")
    for n in BAD:
        assert (await run.breakpoint_hit()).item == ROWS[n]
        assert [got(run, x) for x in "abc"] == [n] * 3
        assert (await run.step()).items == 1
        assert [got(run, f"{x}s") for x in "abc"] == [n + 1] * 3
        if n + 1 not in BAD and not run.settled:
            await run.resume()
    assert await run.breakpoint_hit() is None
    assert ("a" in run.core.columns.on_columns and not run["a"]._rows_instead) == on_columns


@pytest.mark.parametrize("at", ["parse.out", "tax.in", "parse.out -> tax.in"])
@virtually
async def test_resume_goes_to_each_match_inside_a_fused_chain(at):
    run = shop().start()
    assert run.core.by_name["parse"].chain
    assert await hits(run, NEGATIVE, at) == [ROWS[n] for n in BAD]
    assert run["out"].items == ROWS


@virtually
async def test_a_window_that_closes_at_the_end_stops_the_run():
    window = sw.Window("w", sw.count(), sw.Tumbling(seconds=10))
    run = sw.Graph("w", sw.Replay("n", range(13), time=float) >> window >> sw.Collect("out")).start()
    assert [each.start for each in await hits(run, sw.col("value") == 3, "w.out")] == [10]


@virtually
async def test_a_hit_is_shown_and_stays_when_the_cell_runs_again():
    run = shop().start()
    for _ in range(2):
        await run.pause(when=NEGATIVE, at="parse.out")
        await run.breakpoint_hit()
    status = run.status()
    assert (status.state, status.breakpoint.hits, status.breakpoint.edges) == ("paused", 1, ("parse.out -> tax.in",))
    assert all("the item is {" in text for text in (str(status), str(run.explain()), static_view(status)))
    assert status.events[0].event == "breakpoint.hit"
    await run.remove_breakpoint()
    await run.resume()
    await run.done()
    assert (run["out"].items, run.core.observers) == (ROWS, 0)


@virtually
async def test_a_drain_passes_the_breakpoint_and_a_stop_counts_the_item():
    run = await at_second_hit(shop())
    assert (await run.drain()).complete
    assert len(run["out"].items) == run["rows"].position > 2501
    run = await at_second_hit(shop())
    assert sum((await run.stop()).dropped.values()) == run["rows"].position - 2500
    assert run.status().breakpoint is None


@pytest.mark.parametrize("suspends", [False, True])
@virtually
async def test_a_newer_run_continues_without_loss_and_stops_at_its_own_breakpoint(tmp_path, suspends):
    options = {"store": tmp_path / "s.db"} if suspends else {}
    run = await at_second_hit(shop(ROWS * 3), **options)
    assert not suspends or (await run.suspend()).committed
    newer = shop(ROWS * 3).start(resume=True, **options)
    assert await hits(newer, NEGATIVE) == [*filter(NEGATIVE, (ROWS * 3)[run["rows"].position :])]
    assert newer["out"].items == ROWS * 3


@pytest.mark.parametrize("verb", ["checkpoint", "configure", "savepoint"])
@virtually
async def test_a_request_whose_barrier_is_behind_the_item_is_answered(tmp_path, verb):
    rows = sw.Replay("rows", ROWS, every=100)
    slow = sw.MapAsync("slow", lambda row: asyncio.sleep(1, row), concurrency=1)
    graph = sw.Graph("late", rows >> slow >> sw.Filter("f", sw.col("n") >= sw.setting("least", 0)) >> sw.Collect("out"))
    run = graph.start(store=tmp_path / "s.db")
    await run.pause(when=NEGATIVE, at="slow.out")
    await asyncio.sleep(0.5)
    if verb == "savepoint":
        await run.breakpoint_hit()
        with pytest.raises(StateError, match="breakpoint"):
            await run.savepoint("x")
    elif verb == "checkpoint":
        assert "breakpoint" in (await run.checkpoint()).problem
    else:
        assert "breakpoint" in (await run.configure(least=1)).notes[-1]
    assert run["out"].items == []
    await run.resume()
    assert (await run.checkpoint()).committed
    await run.drain()
    assert run["out"].items == ROWS[:1]


@pytest.mark.parametrize("form", [lambda when: when, as_data])
@pytest.mark.parametrize(
    ("when", "rows", "found", "problem"),
    [
        (sw.col("value") > 1, [1, None, 2], [2], None),
        (sw.col("a")["b"] == "x", [{"a": None}, {}, {"a": {"b": "x"}}], [2], None),
        (sw.col("a").is_null(), [{"a": [1]}, {"a": float("nan")}, {}], [1, 2], None),
        (sw.col("a").is_not_null(), [{"a": None}, {"a": [1]}], [1], None),
        (sw.col("a").str.contains(".", literal=True), [{"a": "x"}, {"a": "x.y"}], [1], None),
        (sw.col("a") > date(2024, 1, 1), [{"a": date(2024, 1, 1)}, {"a": date(2024, 1, 2)}], [1], None),
        (NEGATIVE, [{"price": [1]}, {"price": [2]}, {"price": -1}], [2], "TypeError"),
        (NEGATIVE, [{"price": "1"}, {"price": ""}, {"price": "-0.5"}], [2], None),
        (NEGATIVE, [msgspec.defstruct("Order", ["price"])(-1)], [0], None),
        (sw.col("prize") < 0, ROWS[:3], [], "did you mean 'price'"),
        (sw.col("xyz") < 0, ROWS[:3], [], "'xyz'"),
    ],
)
@virtually
async def test_a_condition_means_the_same_as_data_and_tells_a_problem_once(form, when, rows, found, problem):
    run = shop(rows).start()
    assert await hits(run, form(when)) == [rows[n] for n in found]
    assert [problem in each for each in problems(run)] == [True] * bool(problem)
    assert run["out"].items == rows


@virtually
async def test_wrong_arguments_are_refused_and_a_failure_reaches_who_waits():
    run = sw.Graph("bad", sw.Replay("rows", ["x"]) >> sw.Map("parse", int) >> sw.Count("n")).start()
    for at in (None, "pars.out", "parse.error"):
        with pytest.raises(ValueError, match=r"parse\.(out|in)"):
            await run.pause(when=NEGATIVE, at=at)
    for when in (None, "price < 0", asyncio.sleep):
        with pytest.raises(TypeError, match="when="):
            await run.pause(when=when, at="parse.out")
    with pytest.raises(RunFailedError):
        await hits(run, NEGATIVE)
    with pytest.raises(IllegalMoveError):
        await run.pause(when=NEGATIVE, at="parse.out")


@dataclass
class Login:
    key: str = field(repr=False)


class WithKey(sw.Config):
    key: SecretStr = SecretStr(KEY)


def without_key(_port, item):
    return {**item, "key": "?"} if isinstance(item, dict) else item


@pytest.mark.parametrize(
    ("item", "name", "options"),
    [
        ({"key": KEY}, "key", {"redact": without_key}),
        ({"key": KEY}, "key", {"redact": lambda *_: "hidden"}),
        ({"a": [KEY]}, "a", {}),
        ({"Authorization": KEY}, "Authorization", {}),
        ({"Authorization": KEY}, "Authorization.value", {}),
        ({"a": SecretStr(KEY)}, "a._secret_value", {}),
        (Login(KEY), "key", {}),
    ],
)
@virtually
async def test_a_condition_as_data_does_not_see_hidden_values(item, name, options):
    run = shop([item], **options).start(WithKey() if item == {"a": [KEY]} else None)
    assert await hits(run, {"field": name, "op": "contains", "value": KEY[:4]}) == []
    assert KEY not in run.status().model_dump_json()


@pytest.mark.parametrize("when", [AS_DATA, sw.col("key") == KEY])
@virtually
async def test_a_refused_item_stops_at_the_error_port_and_is_redacted(when):
    parse = sw.Map("parse", lambda row: int(row["key"]))
    main = sw.Replay("rows", [{"price": -1, "key": KEY}]) >> parse >> sw.Count("n")
    run = sw.Graph("refused", main, parse.error >> sw.Count("bad"), redact=without_key).start()
    await run.pause(when=when, at="parse.error")
    assert (await run.breakpoint_hit()).item.item["key"] == KEY
    assert KEY not in run.status().model_dump_json()
    await run.drain()


def test_an_attached_run_sends_data_with_the_token():
    async def main():
        run = shop().start()
        await run.pause()
        own = type("Own", (), {name: getattr(run, name) for name in (*FIRST_MEMBERS, "heartbeat")})()
        body = {"when": AS_DATA, "at": "parse.out"}
        with serve(run) as server, serve(own, token=server.token) as other:
            async with httpx.AsyncClient(trust_env=False) as http:
                assert (await http.post(f"{server.url}/pause", json=body)).status_code == 401
                http.headers["Authorization"] = f"Bearer {server.token}"
                for when in ("price < 0", None, AS_DATA | {"op": "+"}, AS_DATA | {"value": None}):
                    assert (
                        await http.post(f"{server.url}/pause?wait=5", json=body | {"when": when})
                    ).status_code == 422
                assert (await http.post(f"{other.url}/pause?wait=5", json=body)).status_code == 409
            remote = await asyncio.to_thread(sw.attach, server.url, token=server.token)
            for when in (bool, NEGATIVE & NEGATIVE, sw.col("n") + 1 > 0, sw.col("n") > sw.col("price")):
                with pytest.raises(ValueError, match="as data"):
                    await remote.pause(when=when, at="parse.out")
            await remote.pause(when=NEGATIVE, at="parse.out")
            assert "breakpoint" in (await remote.step()).ended_by
            assert remote.status().breakpoint.item == repr(ROWS[0])
            await remote.remove_breakpoint()
            assert remote.status().breakpoint is None
            remote.detach()
        await run.drain()

    asyncio.run(main())


@pytest.mark.parametrize("when", [sw.col("user").is_null(), {"field": "user", "op": "is_null"}, NEGATIVE, AS_DATA])
@pytest.mark.parametrize("keep", [sw.col("n") >= 0, lambda _: True])
@virtually
async def test_the_cells_of_a_csv_file_are_read_as_a_filter_would_read_them(when, keep, tmp_path):
    pd.DataFrame([row | {"user": None if row["n"] in BAD else "ann"} for row in ROWS]).to_csv(tmp_path / "a.csv")
    flow = sw.connectors.CSV("rows", tmp_path / "a.csv") >> sw.Filter("parse", keep) >> sw.Count("out")
    assert [int(row["n"]) for row in await hits(sw.Graph("shop", flow).start(), when)] == BAD


@virtually
async def test_a_resume_at_a_hit_warns_that_the_earlier_code_gets_the_item():
    run = shop().start()
    await run.pause(when=NEGATIVE, at="parse")
    assert (await run.breakpoint_hit()).edges == ("parse.out -> tax.in",)
    with pytest.warns(RuntimeWarning, match="this run's code processes the .* waiting there"):
        await (newer := shop().start(resume=True)).done()
    assert newer["out"].items == ROWS
