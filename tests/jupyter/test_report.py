"""What a report has, and what it must not have."""

import asyncio
import json
import sys
from dataclasses import replace
from math import nan

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.jupyter.feed import Feed
from streamweave_lab.jupyter.frames import events, frame
from streamweave_lab.jupyter.panels.settings_reader import reader_of
from streamweave_lab.jupyter.report.page import report_of
from streamweave_lab.jupyter.report.series import series_of, smoothed
from streamweave_lab.testing.loop import run_virtual
from tests.jupyter.incidents import incident
from tests.jupyter.runs import HOSTILE, Limits, finished, sieve
from tests.ops.metrics.signals import with_signals
from tests.ops.metrics.test_prometheus import KEPT
from tests.recording.night import record_two_days


def test_rates_and_queues_are_read_from_the_frames():
    def after(items, seconds):
        status = sieve(range(items)).run_to_end().status()
        edges = tuple(edge.model_copy(update={"queued": items + i}) for i, edge in enumerate(status.edges))
        return status.model_copy(update={"uptime": seconds, "ended_at": 1000 + seconds, "edges": edges})

    last = after(400, 5)
    series = series_of(last, [frame(after(0, 0)), frame(after(200, 1)), frame(last)])
    assert series.times == [1001, 1005]
    assert series.rates == {"numbers": [200, 50], "check": [200, 50], "good": [180, 45], "bad": [20, 5]}
    assert series.refused["check"] == [20, 5]
    assert list(series.queued.values()) == [[200, 400], [201, 401], [202, 402]]


def test_smoothing_spreads_a_peak_and_keeps_gaps_and_steady_rises():
    means = smoothed(range(9), [0, 0, 9, 0, 0, nan, 1, 2, 3], 2)
    assert means == pytest.approx([0, 3, 3, 3, 0, nan, 1, 2, 3], nan_ok=True)


def test_latency_age_and_memory_are_read_from_the_frames():
    before = finished().status()
    status = with_signals(before.model_copy(update={"uptime": before.uptime + 5}))
    latency, age, memory = series_of(status, [frame(before)]).levels.values()
    assert (latency["bad"], age["bad"], memory["(process)"], memory["check"]) == ([2240], [10_800], [605], [480])


def test_a_report_has_each_incident_once_and_latency_age_memory_state_and_checkpoints():
    reading = reader_of(finished()).read()
    live = {"state": "running", "ready": True, "ended_at": None, "checkpoint": KEPT}
    status = with_signals(reading.status.model_copy(update=live))
    status = status.model_copy(
        update={"incidents": tuple(incident(f.cause, f.node, f.sentence) for f in status.findings)}
    )
    text = report_of(replace(reading, status=status)).decode().partition("<script")[0]
    assert [text.count(each.sentence) for each in status.findings] == [1, 1]
    for cell in ("running, ready, 2 incidents", "2.2 s", "3 h", "605.0 MB", "40,000 keys", "130.0 MB", "41.0 MB"):
        assert f">{cell}<" in text


def test_the_charts_of_console_and_report_mark_each_change_with_what_it_changed():
    async def main():
        call = sw.MapAsync("call", asyncio.sleep, concurrency=2)
        run = sw.Graph("g", sw.Replay("ones", [1] * 1000) >> call >> sw.Count("count")).start(Limits())
        frames = [frame(run.status())]
        for change in (run.tune("call", concurrency=8), run.configure(place=HOSTILE), run.rollback(), run.drain()):
            await asyncio.sleep(10)
            frames.append(frame(run.status()))
            await change
        return run.status(), frames

    status, frames = run_virtual(main())
    changes = [entry["change"] for entry in events(status.events) if "change" in entry]  # one was refused
    assert changes == ["rollback, call.concurrency: 8 → 2", "call.concurrency: 2 → 8"]
    feed = Feed()
    feed.history = frames
    assert json.dumps(changes[::-1]) in report_of(replace(reader_of(finished()).read(), status=status), feed).decode()


def test_the_report_of_a_record_lists_old_edits_among_the_incidents_and_marks_both(tmp_path):
    report = sw.open_record(record_two_days(tmp_path / "store")).report(tmp_path / "run.html").read_text("utf-8")
    text, _, scripts = report.partition("<script")
    rows = ("rows is silent", "read refuses &lt;b&gt;every&lt;/b&gt; item", "limit: 1 → 40, by anna")
    assert sorted(rows, key=text.index) == [*rows]
    assert json.dumps(["limit: 1 → 40"]) in scripts
    assert json.dumps(["Silent source: rows", "Refused items: read"]) in scripts


def test_the_report_of_a_quiet_run_has_no_empty_history_or_failures(tmp_path):
    run = sw.Graph("g", sw.Replay("ones", [1]) >> sw.Count("count")).run_to_end()
    report = run.report(tmp_path / "run.html").read_text("utf-8")
    assert [f'id="{name}"' in report for name in ("history", "failures", "account")] == [False, False, True]


def test_the_report_of_a_failed_run_shows_only_what_redact_allows(tmp_path):
    async def main():
        line = sw.Replay("cards", ["card-4711"]) >> sw.Map("parse", int) >> sw.Count("count")
        run = sw.Graph("cards", line, redact=lambda _port, _item: "some card").start()
        with pytest.raises(RunFailedError):
            await run.done()
        return run.report(tmp_path / "run.html").read_text(encoding="utf-8")

    report = asyncio.run(main())
    assert [text in report for text in ("some card", "ValueError", "Traceback", "card-4711")] == [True] * 3 + [False]


def test_without_bokeh_a_report_has_everything_but_charts(tmp_path, monkeypatch):
    for name in [name for name in sys.modules if name.startswith("bokeh") or name.endswith("report.charts")]:
        monkeypatch.delitem(sys.modules, name)

    class Missing:
        def find_spec(self, name, *_):
            if name == "bokeh":
                raise ModuleNotFoundError(name=name)

    monkeypatch.setattr(sys, "meta_path", [Missing(), *sys.meta_path])
    report = finished().report(tmp_path / "run.html").read_text(encoding="utf-8")
    assert [text in report for text in ("pip install", "check refused 10 items", "<script")] == [True, True, False]


def test_a_path_that_cannot_be_a_file_is_named(tmp_path):
    with pytest.raises(FileNotFoundError, match="nowhere"):
        finished().report(tmp_path / "nowhere" / "run.html")
    with pytest.raises(IsADirectoryError, match=tmp_path.name):
        finished().report(tmp_path)
