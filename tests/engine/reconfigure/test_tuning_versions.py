"""Tuning is a part of the configuration: it has sources, versions and a journal, and a resume says what is gone."""

import asyncio
import re
from datetime import timedelta
from functools import wraps
from typing import ClassVar

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.preflight import validate
from streamweave_lab.testing.loop import run_virtual


class Plant(sw.Config):
    limit: int = sw.live(1)


async def slow(n):
    await asyncio.sleep(0.1)
    return n


def shop(name="tax", concurrency=4):
    tax = sw.MapAsync(name, slow, concurrency=concurrency)
    rows = sw.Replay("rows", range(100_000), time=float)
    return sw.Graph("shop", rows >> tax >> sw.Count("all"), tax.error >> sw.Count("refused"))


def in_virtual_time(test):
    """Make an ordinary test of a coroutine function, and stop the run that it leaves."""

    async def then_stop(fixtures):
        try:
            await test(**fixtures)
        finally:
            for run in sw.runs().values():
                if run.name == "shop":
                    await run.stop()

    return wraps(test)(lambda **fixtures: run_virtual(then_stop(fixtures)))


def concurrency_of(run, name="tax"):
    return run.status().tunable[name]["concurrency"]


def changes_of(report):
    assert report.applied, report.refused
    return list(map(str, report.changes))


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "shop.toml"
    path.write_text("[tune.tax]\nconcurrency = 8\n")
    return path


@pytest.mark.parametrize(("name", "spelt"), [("tax", "TAX"), ("tax-api", "TAX_API"), ("eu.VAT", "EU__VAT")])
@in_virtual_time
async def test_the_environment_overrides_the_file_and_the_run_time_both(file, name, spelt):
    file.write_text(f'[tune."{name}"]\nconcurrency = 8\ntimeout = "1min"\n')
    variable = f"STREAMWEAVE_TUNE__{spelt}__CONCURRENCY"
    run = shop(name).start(Plant.load(file, environ={variable: "9"}))
    assert run.config.public() == {"limit": 1, "tune": {name: {"concurrency": 9, "timeout": 60}}}
    assert changes_of(await run.tune(name, concurrency=10)) == [f"tune.{name}.concurrency: 9 → 10"]
    (note,) = (await run.reload()).notes
    assert f"9 in {variable} is overridden by the change at run time to 10" in note
    await run.rollback()
    file.write_text("")
    report = await run.reload()
    assert changes_of(report) == [f"tune.{name}.timeout: 60 → None"]
    assert "so the value in the code is used" in report.notes[0]
    assert concurrency_of(run, name) == 9


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("tune = 3", "must name a node and its argument"),
        ("[tune]\nconcurrency = 3", "must name a node and its argument"),
        ("[tax]\nconcurrency = 3", "is called tune.NODE.concurrency"),
        ("[tune.tx]\nconcurrency = 3", "did you mean tax?"),
        ("[tune.tax]\nconcurency = 3", "can change only concurrency, timeout"),
        ("[tune.all]\nconcurrency = 3", "these can be tuned: rows (lag, idle_after), tax (concurrency, timeout)"),
        ("[tune.tax]\nconcurrency = 0", "must be a whole number, 1 or more, in shop.toml"),
    ],
)
def test_a_wrong_file_is_found_by_validate_and_refused_by_the_start(file, text, problem):
    file.write_text(text)
    (found,) = validate(shop(), Plant, file).problems
    assert problem in found
    with pytest.raises(ConfigError, match=re.escape(problem)):
        shop().run_to_end(Plant.load(file))


@in_virtual_time
async def test_a_wrong_value_of_any_kind_is_refused_in_few_short_sentences():
    run = shop().start()
    wrong = [-1, True, "x" * 100_000, {}, {"a": 1}, [1], float("nan"), 10**5000, np.array([1, 2]), object()]
    requests = [{"tax": {argument: value}} for value in wrong for argument in ("concurrency", "timeout", "f")]
    requests += [{"tax": {"concurrency": timedelta(seconds=3)}}, {"rows": {"lag": None}}, {"": {"lag": 1}}]
    requests += [{"tax": {"concurrency": 16}} | {f"n{n}": {"lag": 1} for n in range(100)}]
    for request in requests:
        report = await run.tune(request)
        assert not report.applied
        assert 0 < len("".join(report.refused)) < 2000
    assert (run.config, concurrency_of(run)) == (None, 4)


@in_virtual_time
async def test_a_run_without_settings_refuses_them_alike_before_and_after_it_was_tuned():
    run = shop().start()
    for _ in range(2):
        for report in (await run.configure(limit=3), await run.configure(Plant()), await run.reload()):
            assert report.refused == ("it was started without a configuration; pass config= to start",)
        with pytest.raises(ConfigError, match="without a configuration"):
            run.plan_reload()
        await run.tune("tax", concurrency=16)
    assert changes_of(await run.rollback()) == ["tune.tax.concurrency: 16 → 4"]
    assert "no version before version 1" in (await run.rollback()).refused[0]
    assert run.history.versions[-1].outcome == "started"


@in_virtual_time
async def test_a_whole_new_configuration_keeps_what_was_tuned_even_if_the_class_has_a_field_tune():
    class Song(sw.Config):
        tune: str = sw.live("la")

    run = shop().start(Song())
    assert changes_of(await run.tune("tax", concurrency=16)) == ["tune_.tax.concurrency: 4 → 16"]
    assert changes_of(await run.configure(Song(tune="do"))) == ["tune: 'la' → 'do'"]
    assert concurrency_of(run) == 16


@in_virtual_time
async def test_a_value_that_rollbacks_have_restored_still_overrides_the_file(file):
    run = shop().start(Plant.load(file))
    for concurrency in (16, 32, 64):
        await run.tune("tax", concurrency=concurrency)
    await run.rollback()
    await run.rollback()
    await run.configure(limit=2)
    await run.configure(limit=3)
    await run.rollback()
    assert changes_of(await run.reload()) == []
    assert (concurrency_of(run), run.config.limit) == (16, 2)


@in_virtual_time
async def test_a_repeat_shares_the_verdict_and_a_harmful_timeout_is_rolled_back():
    run = shop().start()
    await asyncio.sleep(3)
    first, repeat = await asyncio.gather(*(run.tune("tax", timeout=each, verify=5) for each in (0.01, "10ms")))
    assert first.rolled_back
    assert repeat == first
    assert run.status().tunable["tax"]["timeout"] is None
    refused = run["refused"].count
    await asyncio.sleep(3)
    assert run["refused"].count <= refused + 8, "only calls that were under way may still time out"


@in_virtual_time
async def test_a_migration_neither_sees_nor_loses_tuning(file, tmp_path):
    seen = []

    class Renamed(sw.Config):
        schema_version: ClassVar[int] = 2
        migrations: ClassVar[dict] = {1: lambda old: seen.append(old) or {"most": old["limit"]}}
        most: int = sw.live(0)

    file.write_text("schema_version = 1\nlimit = 7\n[tune.tax]\nconcurrency = 8\n")
    assert Renamed.load(file).public() == {"most": 7, "tune": {"tax": {"concurrency": 8}}}
    for config in (Plant.load(file), Renamed()):
        run = shop().start(config)
        run.keep_history(tmp_path / "history")
        report = await run.rollback()
        await run.stop()
    assert changes_of(report) == ["most: 0 → 7", "tune.tax.concurrency: 4 → 8"]
    assert all(old == {"limit": 7} for old in seen)


@in_virtual_time
async def test_a_run_without_a_configuration_rolls_back_to_what_an_earlier_process_has_tuned(tmp_path):
    async def process(graph, act):
        run = graph.start()
        run.keep_history(tmp_path / "history")
        report = await act(run)
        await run.stop()
        return report

    await process(shop("a.b"), lambda run: run.tune("a.b", concurrency=16))
    report = await process(shop("a.b"), lambda run: run.rollback())
    assert (report.version, changes_of(report)) == (4, ["tune.a.b.concurrency: 4 → 16"])
    report = await process(shop("renamed"), lambda run: run.rollback(2))
    assert "there is no node 'a.b', in version 2" in report.refused[0]


@pytest.mark.parametrize(
    ("is_undone", "in_code", "in_file", "difference"),
    [
        (False, 4, None, None),
        (False, 2, None, "tune.tax.concurrency: 16 → 2, as in the code"),
        (False, 4, 8, "tune.tax.concurrency: 16 → 8"),
        (False, 4, 16, None),
        (False, 16, None, None),
        (True, 4, None, None),
    ],
)
@in_virtual_time
async def test_a_resume_names_the_tuned_values_that_are_gone(file, is_undone, in_code, in_file, difference):
    store = file.with_name("store")
    run = shop().start(store=store)
    await run.tune("tax", concurrency=16)
    if is_undone:
        await run.rollback()
    await run.suspend()
    file.write_text(f"[tune.tax]\nconcurrency = {in_file}\n")
    run = shop(concurrency=in_code).start(file if in_file else None, store=store, resume=True)
    await run.started()
    said = [event.message.partition(": ")[2] for event in run.events if event.event == "config.differs"]
    assert said == ([difference] if difference else [])


@in_virtual_time
async def test_a_rollback_does_not_say_that_the_file_has_lost_a_value(file):
    file.write_text("")
    run = shop().start(file)
    file.write_text("[tune.tax]\nconcurrency = 8\n")
    await run.reload()
    report = await run.rollback()
    assert (concurrency_of(run), report.notes) == (4, ())


@in_virtual_time
async def test_a_setting_that_is_given_to_tune_points_to_configure():
    (problem,) = (await shop().start(Plant()).tune("tax", limit=3)).refused
    assert "configure(limit=…)" in problem


@in_virtual_time
async def test_a_cell_is_told_of_a_refused_change_unless_its_author_shows_that(monkeypatch, capsys):
    run = shop().start()
    monkeypatch.setattr("streamweave_lab.engine.resuming.edits.describe_changes.in_kernel", lambda: True)
    await run.tune("tax", concurrency=8)
    with sw.acting("button"):
        await run.tune("tax", concurrency=0)
    assert capsys.readouterr().err == ""
    await run.tune("tax", concurrency=0)
    assert "not changed: tune.tax.concurrency = 0" in capsys.readouterr().err
