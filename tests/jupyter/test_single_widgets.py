"""Single widgets in the kernel: their traits, what they send, and their static versions."""

from __future__ import annotations

import asyncio
import gc
from pathlib import Path
from typing import Any
from weakref import ref

import pytest
from pydantic import SecretStr
from traitlets import TraitError

import streamweave_lab as sw
from streamweave_lab.engine.readings.read_losses import RUNS_WITH_CONSOLES
from streamweave_lab.jupyter import feed
from streamweave_lab.jupyter.frames import numbers_of
from streamweave_lab.jupyter.widgets import followers
from tests.http.helpers import Process
from tests.jupyter.runs import HOSTILE, Limits, finished, sieve, waiting
from tests.jupyter.tables.test_sink_widget import on_a_loop
from tests.jupyter.test_successors import start
from tests.jupyter.test_widget import Sent, customs, said_by_page, sent
from tests.waiting import until

__all__ = ["sent"]

w = sw.widgets
KINDS = [w.Readiness, w.Throughput, w.Backpressure, w.Frontier, w.Nodes, w.Diagram, w.Settings, w.Controls]


@pytest.fixture
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(feed, "UNSEEN_SECONDS", 0.02)
    monkeypatch.setattr(followers, "_PACE_SECONDS", 0.01)


def html_of(widget: Any) -> str:
    return str(widget._repr_mimebundle_()[0]["text/html"])


def test_the_traits_of_an_ended_run_are_its_results_and_cannot_be_set() -> None:
    run = finished()
    throughput, frontier, status = w.Throughput(run), w.Frontier(run), run.status()
    assert (throughput.ready, throughput.state, throughput.items, throughput.rate) == (False, "stopped", 100, 0)
    assert (frontier.frontier, frontier.lag) == (status.frontier, status.lag)
    assert w.Nodes(run).errors == {"check": 10}
    assert w.Settings(run).values["limit"] == 10
    assert w.Backpressure(run).bottleneck is None
    with pytest.raises(TraitError, match="read-only"):
        throughput.ready = True


@pytest.mark.usefixtures("quick")
@on_a_loop
async def test_observers_hear_of_changes_while_no_page_looks_and_nothing_is_sent(sent: Sent) -> None:
    run = waiting().start(Limits())
    await run.started()
    readiness, settings, heard = w.Readiness(run), w.Settings(run), []
    readiness.observe(lambda change: heard.append((change.new, readiness.state, bool(readiness.reasons))), "ready")
    await run.configure(limit=20)
    await until(lambda: settings.version == 2)
    assert settings.values["limit"] == 20
    await run.pause()
    await until(lambda: heard)
    assert heard == [(False, "paused", True)]
    assert sent == []
    settings.close()
    await run.stop()
    await until(lambda: readiness.state == "stopped")
    assert settings.state == "paused"


def test_the_rate_is_that_of_the_last_five_seconds_and_is_unknown_without_news() -> None:
    run = finished()
    widget, status = w.Throughput(run), run.status()

    def rate_at(second: int, items: int, **more: Any) -> Any:
        source = status.nodes[0].model_copy(update={"items_out": status.nodes[0].items_out | {"out": items}})
        then = {"state": "running", "uptime": second, "nodes": (source, *status.nodes[1:])}
        moment = status.model_copy(update=then | more)
        widget._console.followers.tell(moment, numbers_of(moment), second)
        return widget.rate

    assert [rate_at(second, min(second, 5) * 10) for second in range(11)] == [None, *[10] * 5, 8, 6, 4, 2, 0]
    assert rate_at(11, 50, stale_seconds=3.0) is None
    assert [rate_at(12, 70, started_at=1.0), rate_at(13, 77, started_at=1.0)] == [None, 7]
    rate_at(14, 77, bottleneck_node="check", frontier=90.0)
    others = w.Backpressure(run), w.Frontier(run)
    rate_at(15, 77, bottleneck_node="check", frontier=90.0, frontier_held_by="check")
    assert (others[0].bottleneck, others[1].lag, others[1].held_by) == ("check", 9, "check")


@on_a_loop
async def test_eight_widgets_share_the_module_and_the_messages_of_one_console(sent: Sent) -> None:
    run = waiting().start()
    eight = [kind(run) for kind in KINDS]
    assert run not in RUNS_WITH_CONSOLES  # so the run still warns of its losses
    console = sw.console(run)
    assert run in RUNS_WITH_CONSOLES
    assert {each._console for each in eight} == {console}
    assert sum(len(str(each.get_state())) for each in eight) < 0.1 * len(str(console.get_state()))
    said_by_page(console, do="see", page="p", visible=True)
    await until(lambda: sent)
    sent.clear()
    console._read()
    assert len(sent) == 1
    assert customs(sent)[0]["frame"]
    await run.stop()


@pytest.mark.usefixtures("quick")
@on_a_loop
async def test_an_observer_that_raises_gives_a_warning_and_stops_nothing() -> None:
    run = waiting().start()
    await run.started()
    first, second = w.Readiness(run), w.Controls(run)
    first.observe(lambda _: 1 / 0, "ready")
    with pytest.warns(RuntimeWarning, match="observer of 'ready' of <Readiness of run 'waiting'> raised ZeroDivision"):
        await asyncio.gather(run.pause(), until(lambda: second.state == "paused"))
    await run.stop()
    await until(lambda: first.state == "stopped")


@pytest.mark.usefixtures("quick")
@on_a_loop
async def test_widgets_go_on_with_a_successor_unless_their_output_was_cleared() -> None:
    run = await start(3, 1)
    shown, never_shown, cleared = (w.Throughput(run) for _ in range(3))
    for widget, verb in (shown, "drawn"), (cleared, "drawn"), (cleared, "cleared"):
        widget._handle_custom_msg({"do": verb, "output": "one"}, [])
    successor = await start(8, 2, resume=True)
    await until(lambda: shown.items == never_shown.items == successor.status().node("numbers").items_out["out"])
    assert shown._console is never_shown._console is sw.console(successor)
    assert (cleared.state, cleared.items) == ("stopped", 3)
    assert cleared._console._run is None  # so only one console reads the successor
    await successor.stop()


@pytest.mark.usefixtures("quick")
@on_a_loop
async def test_a_widget_outlives_a_console_that_is_closed() -> None:
    run = waiting().start()
    widget = w.Readiness(run)
    sw.console(run).close()
    await run.pause()
    await until(lambda: widget.state == "paused")
    assert widget._console.comm is not None
    await run.stop()


@pytest.mark.long
@on_a_loop
async def test_the_traits_of_an_attached_run_tell_of_a_kill_a_drain_and_each_next_process(tmp_path: Path) -> None:
    process = Process(tmp_path)
    process.start()
    try:
        run = process.attach()
        widget = w.Throughput(run)
        await until(lambda: widget.ready and widget.rate)
        process.kill()
        await until(lambda: not widget.ready and widget.rate is None)
        process.start()
        await until(lambda: widget.ready and widget.rate)
        await run.drain()
        await until(lambda: widget.state == "stopped")
        process.kill()
        process.start()
        await until(lambda: widget.ready and widget.rate)
        widget._console._run.detach()
        await until(lambda: not widget.ready)
    finally:
        process.kill()


def test_a_widget_does_not_keep_an_ended_run_alive() -> None:
    run = finished()
    widget, alive = w.Nodes(run), ref(run)
    del run
    gc.collect()
    assert alive() is None
    assert "check" in html_of(widget)


def test_a_wrong_name_or_argument_is_refused_with_the_remedy() -> None:
    with pytest.raises(TypeError, match=r"sw.widgets.Nodes shows a run, not Graph: graph.start\(\) returns one"):
        w.Nodes(sieve())  # type: ignore[arg-type]  # that is the mistake
    with pytest.raises(TypeError, match="only the base"):
        w.SingleWidget(finished())
    with pytest.raises(TraitError, match="layout"):
        w.Nodes(finished(), layout="wide")
    with pytest.raises(AttributeError, match="did you mean Throughput"):
        _ = w.Troughput


def all_of(run: Any) -> list[Any]:
    return [*(kind(run) for kind in KINDS), w.Backpressure(run, table=True), w.Frontier(run, table=True)]


def test_the_static_versions_of_an_ended_run_have_its_figures_and_are_the_same_each_time() -> None:
    first, second = ([html_of(each) for each in all_of(finished())] for _ in range(2))
    assert first == second
    wanted = ["Finished", "100", "none", "99", "check", "<img", "limit", "Drain", "check.out", "check"]
    assert [text for text, html in zip(wanted, first, strict=True) if text not in html] == []


@on_a_loop
async def test_only_the_saved_picture_of_a_working_run_has_figures() -> None:
    run = sieve(iter(int, 1)).start(Limits())
    widgets = all_of(run)
    before = [html_of(each) for each in widgets]
    await until(lambda: run.status().node("check").errors)
    assert [html_of(each) for each in widgets] == before
    pictures = [each._html(timed=True) for each in widgets]
    assert f"{run.status().node('numbers').items_out['out']:,}" in pictures[1]
    await run.stop()


def test_static_versions_and_traits_have_no_markup_of_users_and_no_secrets() -> None:
    class Private(sw.Config):
        place: str = HOSTILE
        key: SecretStr = SecretStr("hunter2-hunter2")

    run = sieve().run_to_end(Private())
    shown = "".join(each._html(timed=timed) for each in all_of(run) for timed in (False, True))
    assert "&lt;script" in shown
    assert "<script" not in shown
    assert "hunter2" not in shown + str(w.Settings(run).values)
