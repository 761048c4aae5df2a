"""Values from `configure` and `tune` last over a resume, unless the new start states them itself."""

import asyncio
import pickle
from contextlib import closing
from dataclasses import fields, replace
from datetime import date, timedelta
from decimal import Decimal
from functools import wraps
from pathlib import Path
from typing import Annotated, ClassVar
from unittest.mock import Mock

import pytest
from pydantic import SecretStr, Strict, model_validator

import streamweave_lab as sw
from streamweave_lab.config.model import NoSettings
from streamweave_lab.engine.reconfigure.lasting import CarriedConfig
from streamweave_lab.engine.resuming.edits import describe_changes
from streamweave_lab.engine.resuming.replacing.hand_over import HandOver
from streamweave_lab.engine.resuming.replacing.replace_run import NotKnownYetError, Replacing
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.ops.config.journal import Journal
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.testing.loop import run_virtual
from tests.engine.resuming.replacing.test_hand_over import said


async def slow(n):
    await asyncio.sleep(0.01)
    return n


def shop(least=0, concurrency=4, step="tax", **limits):
    source = sw.Replay("rows", [{"n": n % 10} for n in range(500)], every=0.1)
    valid = sw.Filter("valid", sw.col("n") >= sw.setting("least", least, **limits))
    return sw.Graph("shop", source >> valid >> sw.MapAsync(step, slow, concurrency=concurrency) >> sw.Collect("out"))


def plain():
    return sw.Graph("shop", sw.Replay("rows", range(500), every=0.1) >> sw.Count("all"))


class Out(sw.Config):
    path: str = "a"
    rate: int = sw.live(1)


class Plant(sw.Config):
    low: int = sw.live(0)
    high: int = sw.live(10)
    key: SecretStr = sw.live(SecretStr("first hush"))
    out: Out = Out()

    @model_validator(mode="after")
    def in_order(self):
        if self.low > self.high:
            raise ValueError("low is above high")
        return self


def in_virtual_time(test):
    """Make an ordinary test of a coroutine function, and stop the run that it leaves."""

    async def then_stop(fixtures):
        try:
            await test(**fixtures)
        finally:
            await sw.runs()["shop"].stop()

    return wraps(test)(lambda **fixtures: run_virtual(then_stop(fixtures)))


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(params=["in memory", "from a store", "after a suspend"])
def start(request):
    """Return a function that starts a graph as a cell does that is run again and again."""
    store = None if request.param == "in memory" else sw.FolderStore("state")
    runs = []

    async def started(graph, config=None, **options):
        if runs and request.param == "after a suspend":
            await runs[-1].suspend()
        runs.append(graph.start(config, store=store, resume=True, **options))
        at_once = runs[-1].config
        await runs[-1].started()
        assert runs[-1].config == at_once
        return runs[-1]

    return started


def values(run):
    return run.config.least, run.status().tunable["tax"]["concurrency"]


async def changed(run):
    assert (await run.configure(least=5)).applied
    assert (await run.tune("tax", concurrency=16)).applied


@in_virtual_time
async def test_values_last_over_any_number_of_resumes_and_the_line_under_the_cell_names_them(
    start, monkeypatch, capsys
):
    monkeypatch.setattr(describe_changes, "in_kernel", lambda: True)
    await changed(await start(shop()))
    for _ in range(3):
        await asyncio.sleep(1)
        capsys.readouterr()
        run = await start(shop())
        printed = capsys.readouterr()
        assert printed.out.endswith("; settings kept: least=5, tax.concurrency=16\n")
        assert (printed.out.count("\n"), printed.err) == (1, "")
        assert (values(run), run["tax"].concurrency, run.status().node("tax").slots) == ((5, 16), 16, 16)
        (version,) = run.history
        assert (version.outcome, version.values["least"], version.sources["least"]) == ("started", 5, "runtime")
    await run.done()
    assert [row["n"] for row in run["out"].items if row["n"]] == [n % 10 for n in range(500) if n % 10 >= 5]


@in_virtual_time
async def test_a_run_without_settings_keeps_its_tuning(start):
    await (await start(plain())).tune("rows", every=5)
    run = await start(plain())
    assert run.status().tunable["rows"]["every"] == 5
    assert said(run, "config.kept") == ["settings kept: rows.every=5"]
    await run.tune("rows", every="default")
    assert (await start(plain())).config is None


@pytest.mark.parametrize(
    ("how", "expected"),
    [("argument", (0, 16)), ("file", (0, 4)), ("environment", (1, 16)), ("default", (2, 16)), ("node", (5, 8))],
)
@in_virtual_time
async def test_a_value_that_the_new_start_states_wins_and_the_earlier_one_never_returns(
    start, monkeypatch, how, expected
):
    await changed(await start(shop()))
    graph, config = shop(least=2 if how == "default" else 0, concurrency=8 if how == "node" else 4), None
    if how == "argument":
        config = graph.config_class(least=0)
    elif how == "file":
        (config := Path("shop.toml")).write_text("least = 0\n[tune.tax]\nconcurrency = 4\n")
    elif how == "environment":
        monkeypatch.setenv("STREAMWEAVE_LEAST", "1")
    run = await start(graph, config)
    assert values(run) == expected
    assert said(run, "config.differs")
    assert not said(run, "config.not_kept")
    monkeypatch.delenv("STREAMWEAVE_LEAST", raising=False)
    assert values(await start(shop())) == (5 if expected[0] == 5 else 0, 16 if expected[1] == 16 else 4)


@in_virtual_time
async def test_values_of_a_file_or_an_argument_do_not_last_even_after_a_reload_and_a_rollback(start, tmp_path):
    file = tmp_path / "shop.toml"
    file.write_text("least = 1\n[tune.tax]\nconcurrency = 6\n")
    run = await start(shop(), file)
    for least in (2, 3):
        file.write_text(f"least = {least}\n[tune.tax]\nconcurrency = 7\n")
        await run.reload()
    await changed(run)
    await run.rollback(2)
    assert values(run) == (2, 7)
    assert values(await start(shop())) == (0, 4)
    run = await start(shop(), shop().config_class().changed(least=3))
    await run.tune("tax", concurrency=16)
    assert values(await start(shop())) == (0, 16)


@in_virtual_time
async def test_a_value_that_overrode_the_file_lasts_once_the_file_is_silent_and_a_reload_leaves_it(start, tmp_path):
    file = tmp_path / "shop.toml"
    file.write_text("least = 1\n")
    await (await start(shop(), file)).configure(least=5)
    file.write_text("")
    run = await start(shop(), file)
    file.write_text("[tune.tax]\nconcurrency = 7\n")
    assert (await run.reload()).applied
    assert values(run) == (5, 7)
    await run.configure(least=6)
    await run.rollback(1)
    assert values(await start(shop())) == (5, 4)


@in_virtual_time
async def test_a_whole_configuration_and_fields_of_sections_last(start):
    run = await start(plain(), Plant(out=Out(path="b")))
    await run.configure(Plant(low=50, high=60, out=Out(path="b", rate=3)))
    await run.configure(low=51)
    await run.rollback()
    assert (await start(plain(), Plant(out=Out(path="c")))).config == Plant(low=50, high=60, out=Out(path="c", rate=3))
    assert (await start(plain(), Plant())).config == Plant(low=50, high=60, out=Out(rate=3))

    class Edited(Plant):
        out: Out = Out(rate=2)

    assert (await start(plain(), Edited())).config == Edited(low=50, high=60)


@pytest.mark.parametrize(
    ("default", "value"),
    [(Decimal(1), Decimal("1.10")), (date(2024, 1, 1), date(2025, 2, 3)), (timedelta(1), timedelta(seconds=0.5))],
)
@in_virtual_time
async def test_a_value_keeps_its_type(start, default, value):
    def graph():
        step = sw.Map("step", sw.col("x") > sw.setting("limits.x", default))
        return sw.Graph("shop", sw.Replay("rows", [{"x": default}] * 99, every=1) >> step >> sw.Count("all"))

    await (await start(graph())).configure({"limits.x": value})
    assert repr((await start(graph())).config.limits.x) == repr(value)


@pytest.mark.parametrize(
    ("edits", "expected", "reason"),
    [
        ({"le": 3}, "tax.concurrency=16", "least = 5: must be"),
        ({"step": "vat"}, "least=5", "tax.concurrency=16 (there is no node tax any more)"),
    ],
)
@in_virtual_time
async def test_a_value_that_does_not_fit_any_more_is_named_and_the_others_last(start, edits, expected, reason):
    await changed(await start(shop()))
    run = await start(shop(**edits), allow_changed=True)
    assert said(run, "config.kept") == [f"settings kept: {expected}"]
    assert reason in said(run, "config.not_kept")[0]
    assert reason in said(run, "run.changed")[0]
    assert not said(await start(shop(**edits)), "config.not_kept")


class Fixed(Plant):
    low: int = 0


class Newer(Plant):
    schema_version: ClassVar[int] = 2


@pytest.mark.parametrize(
    ("config", "reason"),
    [
        (None, "low=5 (there is no such setting any more)"),
        (Fixed(), "low=5 (it is not live any more)"),
        (Newer(), "low=5 (it is of schema version 1)"),
        (Plant(high=3), "low is above high"),
    ],
)
@in_virtual_time
async def test_a_value_that_the_new_class_cannot_take_fails_no_start(start, config, reason):
    await (await start(plain(), Plant())).configure(low=5)
    run = await start(plain(), config)
    assert run.config is config
    assert reason in said(run, "config.not_kept")[0]


@in_virtual_time
async def test_values_that_depend_on_each_other_last_beside_one_that_is_refused(start):
    class Slower(Out):
        rate: int = sw.live(1, le=2)

    class Edited(Plant):
        out: Slower = Slower()

    await (await start(plain(), Plant())).configure({"low": 50, "high": 60, "out.rate": 3})
    assert (await start(plain(), Edited())).config == Edited(low=50, high=60)


@in_virtual_time
async def test_a_secret_and_a_value_that_json_would_change_are_named_and_not_stored(start, tmp_path):
    class Odd(Plant):
        since: date | str = sw.live("ever")
        until: Annotated[date, Strict()] = sw.live(date.max)

    await (await start(plain(), Odd())).configure(key="second hush", since=date(2025, 1, 1), until=date.min)
    run = await start(plain(), Odd())
    assert run.config == Odd()
    assert said(run, "config.not_kept") == [
        (
            "settings not kept: key (secrets are never stored), since (JSON cannot hold its value), "
            "until (JSON cannot hold its value)"
        )
    ]
    assert not any(b"hush" in file.read_bytes() for file in tmp_path.rglob("*") if file.is_file())


@in_virtual_time
async def test_a_start_that_begins_anew_has_the_values_of_the_code():
    await changed(shop().start(store="state"))
    run = shop().start(store="state")
    await run.started()
    assert values(run) == (0, 4)


def test_a_savepoint_and_run_to_end_have_the_values_of_their_state():
    async def main():
        run = shop().start(store=store)
        await changed(run)
        await run.savepoint("five")
        await run.configure(least=8)
        await run.suspend()

    with closing(sw.SqliteStore("state.db")) as store:
        run_virtual(main())
        assert values(shop().run_to_end(store=store, resume=True)) == (8, 16)
        assert values(shop().run_to_end(store=store, resume="five")) == (5, 16)
        without_notes = replace(store.latest("shop"), lasting_values={})  # as earlier releases wrote it
    run = shop().run_to_end(resume=without_notes)
    assert values(run) == (0, 4)
    assert "least: 5 → 0" in said(run, "config.differs")[0]


def test_a_checkpoint_that_an_earlier_release_has_pickled_opens(monkeypatch):
    checkpoint = Checkpoint("shop", 1, 2.0, config={"least": 5})
    monkeypatch.setattr(
        Checkpoint, "__getstate__", lambda self: [getattr(self, each.name) for each in fields(self)][:11]
    )
    assert pickle.loads(pickle.dumps(checkpoint)) == checkpoint


@in_virtual_time
async def test_the_journal_has_the_values_with_which_a_run_has_really_begun():
    run = shop().start(store="state")
    await asyncio.sleep(1)
    await run.configure(least=5)
    on_its_way = asyncio.ensure_future(run.configure(least=6))
    for _ in range(3):
        await asyncio.sleep(0)
    run = shop().start(store="state", resume=True)
    run.keep_history("journal")
    assert run.config.least == 5
    await run.started()
    assert (await on_its_way).applied
    assert run.config.least == 6
    assert [version.values["least"] for version in Journal("journal", "shop").versions()] == [6]


@in_virtual_time
async def test_the_trace_of_a_run_has_its_settings_and_its_tuning():
    rows = [{"at": at, "n": at} for at in (1, 12, 7, 8)]
    valid = sw.Filter("valid", sw.col("n") != sw.setting("bad", 0))
    window = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
    graph = sw.Graph("shop", sw.Replay("rows", rows, time="at", every=1) >> valid >> window >> sw.Collect("out"))
    run = graph.start()
    await run.configure(bad=8)
    await run.tune("rows", lag=5, every=2)
    assert graph.trace().follow({"n": 7}).is_late
    for trace in (run.trace(), run.trace(items=4, inputs={"rows": rows})):
        assert not trace.follow({"n": 7}).is_late
        assert "filtered" in str(trace.follow({"n": 8}))
    await run.done()
    assert "filtered" in str(run.trace().follow({"n": 8}))
    with pytest.raises(StreamweaveError, match="keep it in a variable"):
        run.record.trace()


def test_a_run_on_shards_has_a_trace():
    valid = sw.Filter("valid", sw.col("n") > sw.setting("least", 0))
    graph = sw.Graph("sharded", sw.Replay("rows", [{"n": 1}]) >> valid >> sw.Count("all"))
    assert "filtered" in str(graph.run_to_end(graph.config_class(least=3), shards=2).trace().follow({"n": 1}))


class Pooled(sw.MapAsync):
    pool = None

    def opened(self):
        super().opened()
        assert self.pool is None
        self.pool = self.concurrency

    def closed(self):
        self.pool = None


@pytest.mark.parametrize(("at_the_trial", "in_the_end"), [("locked", 16), (8, 16), (8, None)])
@in_virtual_time
async def test_a_node_is_open_with_the_last_tuning_whatever_the_trial_has_seen(at_the_trial, in_the_end, monkeypatch):
    graph = sw.Graph(
        "shop", sw.Replay("rows", range(500), every=0.1) >> Pooled("tax", slow, concurrency=4) >> sw.Count("n")
    )
    store = sw.FolderStore("state")
    earlier = graph.start(store=store)
    await earlier.started()
    if in_the_end:
        await earlier.tune("tax", concurrency=in_the_end)
    try_resume = Replacing._try_resume

    def outdated(replacing):
        if at_the_trial == "locked":
            raise NotKnownYetError
        config = NoSettings().changed(**{"tune.tax.concurrency": at_the_trial})
        return replace(try_resume(replacing), carried=CarriedConfig(config))

    monkeypatch.setattr(Replacing, "_try_resume", outdated)
    run = graph.start(store=store, resume=True)
    await run.started()
    assert run["tax"].pool == run["tax"].concurrency == (in_the_end or 4)
    await asyncio.wait_for(run.done(), 100)
    assert run["n"].count == 500


def test_a_queue_that_is_opened_again_for_its_tuning_loses_nothing(monkeypatch):
    queue = sw.Queue("numbers", time=float)
    graph = sw.Graph("shop", queue >> sw.Collect("out"))

    async def main():
        earlier = graph.start()
        assert (await earlier.tune("numbers", lag=7)).applied
        monkeypatch.setattr(HandOver, "_try_resume", Mock(side_effect=NotKnownYetError))
        run = graph.start(resume=True)
        for number in range(2000):
            await queue.put(number)
            await asyncio.sleep(0)
        await run.drain()
        assert (run["numbers"].lag, run["out"].items) == (7, list(range(2000)))

    asyncio.run(main())
