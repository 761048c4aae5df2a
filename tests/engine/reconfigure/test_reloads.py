"""A reload says what it does not reach, survives a pause, and is judged although another one follows."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.cli.load_graph import NamedGraph, Spec
from streamweave_lab.testing.loop import run_virtual


class Limits(sw.Config):
    high: int = sw.live(9)


class Settings(sw.Config):
    limit: int = sw.live(2)
    field: str = sw.live("price")
    limits: Limits = Limits()
    log: sw.LogSettings = sw.LogSettings()

    @property
    def twice(self):
        return 2 * self.limit


AT_START = Settings()


class Above(sw.Step):
    def __init__(self, name, limit):
        super().__init__(name)
        self.limit = limit

    def configure(self, config):
        self.limit = config.limit

    def on_item(self, item):
        self.emit(self.out, item)


class Keeps(Above):
    def configure(self, config):
        self.config = config


def path(*steps):
    head = sw.Replay("orders", [{"price": 3}] * 10_000, every=0.1)
    for step in steps:
        head = head >> step
    return sw.Graph("shop", head >> sw.Count("all"))


def taking(function):
    return sw.Filter("takes", function, config=Settings)


def limited(order, config):
    return order["price"] > config.limit


NO_NODE, OLDER = "no node takes it", "an older configuration"


@pytest.mark.parametrize(
    ("build", "change", "note"),
    [
        (lambda config: path(sw.Filter("big", sw.col("price") > config.limit)), "limit", NO_NODE),
        (lambda config: path(taking(lambda order, config: order[config.field])), "limit", NO_NODE),
        (lambda config: path(taking(limited)), "limits.high", NO_NODE),
        (lambda config: path(Above("above", 0)), "limits.high", NO_NODE),
        (lambda config: path(taking(limited), sw.Filter("big", sw.col("price") > config.limit)), "limit", OLDER),
        (lambda config: path(taking(limited), sw.Filter("big", lambda _: config.limit)), "limit", "big reads it"),
        (lambda config: path(taking(limited), sw.Filter("big", lambda _: AT_START.limit)), "limit", "big reads it"),
        (lambda config: path(taking(limited)), "limit", None),
        (lambda config: path(taking(lambda order, config: config.limit)), "limit", None),
        (lambda config: path(taking(lambda order, config: limited(order, config))), "limits.high", None),
        (lambda config: path(taking(lambda _, config: config.twice)), "limit", None),
        (lambda config: path(taking(lambda _, config: [config.limits.high for _ in "ab"])), "limits.high", None),
        (lambda config: path(taking(lambda _, config: dict(config.limits))), "limits.high", None),
        (lambda config: path(Above("above", config.limit)), "limit", None),
        (lambda config: path(Keeps("keeps", 0)), "limits.high", None),
        (lambda config: path(), "log.level", None),
    ],
)
def test_a_change_says_so_exactly_if_a_part_of_the_graph_does_not_get_it(build, change, note):
    async def main():
        run = NamedGraph(Spec("app", "graph"), pytest, build).graph(Settings()).start(Settings())
        report = await run.configure({change: "error" if change == "log.level" else 7})
        event = run.events[0]
        await run.stop()
        return report, event

    report, event = run_virtual(main())
    assert report.applied
    assert [note in each and each.startswith(f"{change}: ") for each in report.notes] == ([True] if note else [])
    assert (note or "version 2 active") in event.message


@pytest.fixture
def file(tmp_path):
    (tmp_path / "shop.toml").write_text("limit = 1")
    return tmp_path / "shop.toml"


async def started(file):
    prices = sw.Map("prices", lambda order, config: order[config.field] + config.limit, config=Settings)
    orders = sw.Replay("orders", [{"price": 3}] * 10_000, every=0.4)
    graph = sw.Graph("shop", orders >> prices >> sw.Count("good"), prices.error >> sw.Count("bad"))
    run = graph.start(Settings.load(file))
    await asyncio.sleep(5)
    return run


def test_reloads_during_a_pause_are_made_up_for_once_in_the_name_of_the_last_author(file):
    async def main():
        run = await started(file)
        await run.pause()
        for author, limit in (("anna", 5), ("ben", 6)):
            file.write_text(f"limit = {limit}")
            with sw.acting(author):
                assert "when it is resumed" in (await run.reload()).refused[0]
        for _ in range(2):
            await run.resume()
            await asyncio.sleep(1)
            await run.pause()
        assert (run.config.limit, run.history.versions[0].who) == (6, "ben")
        assert run.status().config.reloads["applied"] == 1
        await run.stop()

    run_virtual(main())


@pytest.mark.parametrize("gap", [0, 0.1])
@pytest.mark.parametrize(("second", "verify"), [("", 0), ("", 5), ("limit = 4", 5)])
def test_a_harmful_reload_is_rolled_back_although_another_one_follows(file, gap, second, verify):
    async def main():
        run = await started(file)
        file.write_text("field = 'prize'\nlimit = 1")
        first = asyncio.ensure_future(run.reload(5))
        await asyncio.sleep(gap)
        file.write_text(f"field = 'prize'\n{second or 'limit = 1'}")
        report = await run.reload(verify)
        assert (report if verify else await first).rolled_back
        assert (run.config.field, run.config.limit) == ("price", 1)
        assert not run.status().config.last_reload_successful
        await run.stop()

    run_virtual(main())


def test_a_repeated_reload_that_does_no_harm_changes_nothing_more(file):
    async def main():
        run = await started(file)
        file.write_text("limit = 4")
        first, second = await asyncio.gather(run.reload(5), run.reload(5))
        assert (first.verified, first.notes, second.applied, second.changes, second.version) == (5, (), True, (), 2)
        await run.stop()

    run_virtual(main())
