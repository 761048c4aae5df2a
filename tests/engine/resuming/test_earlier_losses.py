"""Losses last as long as the results that they spoil, and change no counter, exit code or report of a later run."""

from __future__ import annotations

import asyncio
import random
import warnings
from dataclasses import replace

import pytest

import streamweave_lab as sw
from streamweave_lab.state.store import EncodedState
from streamweave_lab.status import metrics
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ending
from tests.waiting import until

pytestmark = pytest.mark.filterwarnings("ignore:.*run '.*:RuntimeWarning")

TIMES = [1, 25, 2, 3, 4, 31, 32]


@pytest.fixture
def store(tmp_path):
    return sw.FolderStore(tmp_path / "state")


def counting(times, name="tens"):
    tens = sw.Window(name, {"n": sw.count()}, sw.Tumbling("10s"))
    return sw.Graph("counts", sw.Replay("rows", times, time=float) >> tens >> sw.Collect("out"))


def chain(items, *steps, **options):
    path = sw.Replay("rows", items, time=float)
    for step in (*steps, sw.Collect("out")):
        path = path >> step
    return sw.Graph("counts", path, **options)


def go_on(graph, store, **options):
    return graph.run_to_end(**{"store": store, "resume": True, "at_end": "suspend"} | options)


def lost(run):
    return {(loss.place, loss.cause): loss.items for loss in run.status().losses}


@pytest.mark.parametrize("seed", range(4))
def test_counted_and_lost_rows_add_up_to_the_input_over_any_resumes_and_renames(store, seed):
    draw = random.Random(seed)
    times = [max(0, n - draw.choice([0, 0, 0, 30])) for n in range(150)]
    name = "first"
    for end in sorted(draw.sample(range(1, 150), 5)):
        name = draw.choice([name, name, "first", "second"])
        go_on(counting(times[:end], name), store, allow_changed=True)
    run = go_on(counting(times, name), store, at_end="close")
    assert sum(row["n"] for row in run["out"].items) + sum(lost(run).values()) == len(times)
    assert len(lost(run)) == len(run.status().losses) > 0


def test_a_resumed_run_tells_of_earlier_losses_wherever_its_results_are_shown(store):
    go_on(counting(TIMES), store)
    with pytest.warns(RuntimeWarning, match="3 late in tens before the resume.*the results still lack 3 items of tens"):
        run = go_on(counting(TIMES), store)
    status = run.status()
    for text in (str(status), ending(status).sentence, run.lateness().sentence, run.events[-2].message):
        assert "3 late in tens before the resume" in text
    assert Status.model_validate_json(status.model_dump_json()).losses == status.losses


def test_counters_have_only_the_new_losses(store):
    go_on(counting(TIMES), store)
    run = go_on(counting([*TIMES, 5]), store)
    status = run.status()
    assert lost(run) == {("tens", "late"): 4}
    assert status.node("tens").late == dict(metrics.lost(status))["counts", "tens", "late"] == 1
    assert sum(count for _, count in metrics.dropped(status)) == 1


def test_a_hand_over_carries_losses_to_the_table_and_not_into_the_report_of_a_drain():
    async def start(name, times, **options):
        queue = sw.Queue("rows", time=float)
        tens = sw.Window(name, {"n": sw.count()}, sw.Tumbling("10s"))
        run = sw.Graph("handed", queue >> tens >> sw.Collect("out")).start(**options)
        await run.started()
        for time in times:
            await run["rows"].put(time)
        await until(lambda: run.status().node(name).items_in["in"] >= len(times), every=0.001)
        return run

    async def main():
        await start("tens", TIMES)
        await start("tens", [5], resume=True)
        await start("renamed", [33], resume=True, allow_changed=True)
        run = await start("renamed", [34], resume=True)
        report = await run.drain()
        assert (report.complete, report.losses, report.dropped) == (True, (), {})
        assert lost(run) == {("tens", "late"): 4, ("tens", "discarded"): 2}
        with pytest.warns(RuntimeWarning, match="2 discarded with the state of tens"):
            run["out"].to_pandas()
        anew = await start("renamed", [])
        assert not lost(anew)
        await anew.stop()

    asyncio.run(main())


def test_refused_items_stay_lost_when_their_node_is_removed(store):
    go_on(chain([0, 1], sw.Map("invert", lambda n: 1 / n), supervise={"invert": "skip"}), store)
    for _ in range(2):
        assert lost(go_on(chain([0, 1, 2]), store)) == {("invert", "refused"): 1}


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        (sw.Batches("old", 5), {("old", "discarded"): 3}),
        (sw.Reduce("old", max, initial=0), {("old", "discarded"): 0}),
        (sw.Batches("old", 3), {}),
        (sw.Take("old", 9), {}),
    ],
)
def test_discarded_state_is_a_loss_if_results_would_have_come_of_it(store, step, expected):
    go_on(chain([1, 2, 3], step), store)
    assert lost(go_on(chain([1, 2, 3]), store, allow_changed=True)) == expected


def test_items_that_no_snapshot_has_stay_lost(store):
    class Hoard(sw.Step):
        def on_item(self, item):
            self.holds += 1

    for _ in range(3):
        assert lost(go_on(chain([1, 2], Hoard("hoard")), store)) == {("hoard", "left"): 2}


def test_going_back_takes_back_the_later_losses(store):
    go_on(counting(TIMES[:3]), store)
    earlier = store.latest("counts")
    go_on(counting(TIMES), store)
    assert lost(go_on(counting(TIMES[:3]), store, resume=earlier.id)) == {("tens", "late"): 1}


def test_state_without_the_marks_of_losses_resumes(store):
    def older(stored):
        whole = stored.value()
        marks = {name: each for name, each in whole["marks"].items() if name not in ("losses", "held", "keeps")}
        return EncodedState.of(whole | {"marks": marks}, stored.version)

    go_on(chain(TIMES, sw.Map("same", float), sw.Batches("fives", 5)), store)
    saved = store.latest("counts")
    saved = replace(saved, nodes={name: older(each) for name, each in saved.nodes.items()})
    assert not sw.rehearse(chain(TIMES), saved).ready
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        run = chain(TIMES, sw.Batches("fives", 5)).run_to_end(resume=saved)
    assert ([len(each) for each in run["out"].items], lost(run)) == ([5, 2], {})
