"""Every view gives the same account of graphs whose losses are known."""

import asyncio
import warnings

import pytest

import streamweave_lab as sw
from streamweave_lab.cli.commands.remote import _drain_result
from streamweave_lab.cli.commands.top.controls import result_of
from streamweave_lab.cli.commands.top.header import header
from streamweave_lab.cli.exit_codes import exit_code, sentence
from streamweave_lab.connectors import Lines
from streamweave_lab.engine.readings.summary import summary_of
from streamweave_lab.http.client import decoding
from streamweave_lab.jupyter.controls import to_jsonable
from streamweave_lab.jupyter.frames import summary_message
from streamweave_lab.jupyter.static_view import static_view
from streamweave_lab.status import metrics
from streamweave_lab.status.losses import LOSS_WARNINGS, Loss
from streamweave_lab.testing.loop import run_virtual

KNOWN = (Loss("check", "refused", 2), Loss("tens", "late", 3))


def lossy(sink=None):
    times = sw.Replay("times", [100, 1, 2, 3, *range(101, 400)], time=float, every=0.1)
    check = sw.Map("check", lambda n: n // (n not in (105, 106)))
    tens = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10), key=lambda n: n % 4)
    return sw.Graph("lossy", times >> check >> tens >> (sink or sw.Count("out")), supervise={"check": "skip"})


def views(status):
    return [
        static_view(status),
        summary_message(summary_of(status))["ending"]["sentence"],
        " ".join(line.plain for line in header(status, 900)),
    ]


class Flaky(sw.Sink):
    written = 0

    def on_batch(self, port, batch):
        if 50 in batch.items:
            raise OSError("gone")
        self.written += len(batch.items)


@pytest.mark.parametrize("verb", ["drain", "suspend", "done", "stop"])
def test_all_views_have_one_total_however_the_run_ends(verb, tmp_path):
    async def main():
        run = lossy().start(store=sw.SqliteStore(tmp_path / "state.db"))
        await asyncio.sleep(2.05)
        assert run.status().losses == KNOWN
        return run, await getattr(run, verb)()

    run, report = run_virtual(main())
    status = sw.Status.model_validate_json(run.status().model_dump_json())
    in_open_windows = (Loss("tens", "end", 8),) if verb == "stop" else ()
    assert report.losses == status.losses == KNOWN + in_open_windows
    total = 13 if verb == "stop" else 5
    page = run.report(tmp_path / "run.html").read_text()
    for text in [*views(status), status.events[0].message, str(run.explain()), page]:
        assert f"{total} items dropped" in text
        assert "nothing dropped" not in text
    assert sum(items for _, items in metrics.dropped(status)) == total
    assert "2 refused by check, 3 late in tens" in sentence(status)
    assert exit_code(status) == (3 if verb == "stop" else 0)


def test_a_drain_that_drops_nothing_itself_is_complete_and_still_names_earlier_losses():
    async def main():
        run = lossy().start()
        await asyncio.sleep(2)
        return await run.drain()

    report = decoding.report("drain", to_jsonable(run_virtual(main())))
    said, code = _drain_result(report)
    assert (report.complete, report.dropped, report.losses, code) == (True, {}, KNOWN, 0)
    assert all("5 items dropped" in text for text in (said, result_of(report)[0], to_jsonable(report)["lost"]))


def test_the_answer_to_a_drain_names_the_failure_that_has_ended_it():
    async def inverse(n):
        await asyncio.sleep(1)
        return 1 / n

    async def main():
        path = sw.Replay("numbers", [0]) >> sw.MapAsync("inverse", inverse, concurrency=1) >> sw.Count("n")
        run = sw.Graph("inverses", path).start()
        await asyncio.sleep(0.5)
        return await run.drain()

    said, code = _drain_result(decoding.report("drain", to_jsonable(run_virtual(main()))))
    assert said.startswith("not drained: run 'inverses' failed in node 'inverse' on item 0")
    assert code == 70


@pytest.mark.parametrize("options", [{}, {"shards": 4}])
def test_run_to_end_warns_once_with_the_remedies(options):
    with pytest.warns(RuntimeWarning, match=r"5 items dropped.*connect check\.error.*connect tens\.late") as caught:
        status = lossy().run_to_end(**options).status()
    assert [warning.filename for warning in caught] == [__file__]
    assert status.losses == KNOWN
    assert sorted(event.node for event in status.events if event.event in LOSS_WARNINGS) == ["check", "tens"]
    assert all("5 items dropped" in text for text in views(status))


def test_a_script_that_waits_for_the_end_is_warned_once():
    async def main():
        run = lossy().start()
        await run.done()
        await run.done()

    with pytest.warns(RuntimeWarning, match="5 items dropped") as caught:
        run_virtual(main())
    assert len(caught) == 1


@pytest.mark.parametrize("has_console", [False, True])
def test_a_notebook_that_waits_for_the_end_is_warned_unless_the_run_has_a_console(monkeypatch, has_console):
    async def main():
        run = lossy().start()
        if has_console:
            sw.console(run)
        await run.done()

    monkeypatch.setattr("streamweave_lab.engine.readings.read_losses.in_kernel", lambda: True)
    with warnings.catch_warnings(record=True, action="always") as caught:
        run_virtual(main())
    assert ["5 items dropped" in str(each.message) for each in caught] == ([] if has_console else [True])


def test_late_items_that_go_to_a_sink_are_not_lost():
    tens = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
    graph = sw.Graph(
        "g", sw.Replay("n", [100, 1], time=float) >> tens >> sw.Count("out"), tens.late >> sw.Count("late")
    )
    with warnings.catch_warnings(record=True, action="always") as caught:
        status = graph.run_to_end().status()
    assert (status.losses, caught) == ((), [])
    assert "nothing dropped" in static_view(status)


@pytest.mark.parametrize(("policy", "causes"), [("restart", ["failure"]), ("stop", ["failure", "stopped"])])
def test_what_a_supervised_sink_did_not_write_is_in_the_account(policy, causes):
    path = sw.Replay("n", range(10)) >> sw.FlatMap("many", lambda n: range(100 * n, 100 * n + 100)) >> Flaky("out")
    run = sw.Graph("g", path.capacity(8), supervise={"out": policy}).run_to_end()
    status = run.status()
    assert [loss.cause for loss in status.losses] == causes
    assert sum(loss.items for loss in status.losses) == status.node("many").sent - run["out"].written


@pytest.mark.parametrize("options", [{}, {"shards": 2}])
@pytest.mark.parametrize(
    ("kind", "policy", "keeps_refused", "guarantee"),
    [
        (Flaky, "escalate", False, "at least once"),
        (Flaky, "skip", True, "at least once"),
        (Flaky, "skip", False, "best effort"),
        (Flaky, "restart", True, "best effort"),
        (sw.Collect, "stop", False, "at most once"),
    ],
)
def test_a_sink_promises_only_what_its_supervision_keeps(kind, policy, keeps_refused, guarantee, options):
    sink = kind("out")
    paths = [sw.Replay("n", range(3)) >> sink, *([sink.error >> sw.Count("bad")] if keeps_refused else [])]
    run = sw.Graph("g", *paths, supervise={"out": policy}).run_to_end(**options)
    assert run.status().node("out").guarantee == guarantee


def test_input_that_nobody_can_count_is_not_called_nothing(tmp_path):
    async def main():
        (log := tmp_path / "log").write_text("one\ntwo\n")
        run = sw.Graph("g", Lines("log", log, follow=True) >> sw.Count("out")).start()
        await asyncio.sleep(5)
        log.write_text("3\n")
        await asyncio.sleep(30)
        await run.drain()
        return run.status()

    status = run_virtual(main())
    assert all("log may have lost input" in text for text in [*views(status), sentence(status)])
