"""A split without items that holds all results back is named once, with the remedy."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.splits import quiet_warning
from streamweave_lab.testing.loop import run_virtual
from tests.connectors.base.test_split_source import Broker, Topic, started, windowed

pytestmark = pytest.mark.filterwarnings("ignore:.*holds back event time:RuntimeWarning")

BUSY = range(0, 3600, 10)


@pytest.fixture(autouse=True)
def _little_patience(monkeypatch):
    monkeypatch.setattr(quiet_warning, "WARN_AFTER_SECONDS", 3.0)


class Partitions(sw.SplitSource):
    follow, time = True, float

    def __init__(self, times, **options):
        super().__init__("in", **options)
        self.times = times

    def splits(self):
        return list(self.times)

    def reader(self):
        return Reader(self.times)


class Reader(sw.SplitReader):
    def __init__(self, times):
        self.left = dict(times)

    def add(self, split, position):
        pass

    def read(self, splits, limit, timeout):
        return [sw.Chunk(name, list(self.left.pop(name)), 1) for name in splits if name in self.left]


def warnings_after(seconds, times, **options):
    async def main():
        minutes = sw.Window("minutes", sw.count(), sw.Tumbling(seconds=60))
        run = sw.Graph("g", Partitions(times, **options) >> minutes >> sw.Collect("all")).start()
        await asyncio.sleep(seconds)
        await run.stop()
        return [each.message for each in run.events if each.event == "source.quiet_split"]

    return run_virtual(main())


@pytest.mark.parametrize(("times", "words"), [([], "no item, while"), (range(100), "no item since that of 99 s")])
def test_an_empty_or_quiet_split_is_named_once(times, words):
    assert warnings_after(2.5, {"a": BUSY, "b": times}) == []
    (said,) = warnings_after(6.5, {"a": BUSY, "b": times})
    assert f"in: the split 'b' has had {words}" in said
    assert "give idle_after=" in said


@pytest.mark.parametrize(
    ("times", "options"),
    [
        ({"a": [], "b": []}, {}),
        ({"a": BUSY, "b": range(0, 3580, 10)}, {}),
        ({"a": BUSY, "b": range(0, 3000, 600)}, {}),
        ({"a": BUSY, "b": []}, {"idle_after": 60}),
    ],
)
def test_splits_that_are_all_quiet_or_only_rare_or_will_be_idle_are_no_alarm(times, options):
    assert warnings_after(3.5, times, **options) == []


def test_a_shard_whose_only_split_is_empty_names_it():
    async def main():
        now, stop = await started(windowed(Topic(Broker(full=range(100), empty=[]))), 5)
        await asyncio.sleep(6)
        events = now().status().events
        await stop()
        return [each.message for each in events if each.event == "source.quiet_split"]

    (said,) = run_virtual(main())
    assert "the split 'empty' has had no item" in said
