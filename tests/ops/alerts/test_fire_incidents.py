"""A real Prometheus scrapes real runs that judge themselves, and its alerts agree with their incidents."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path
from threading import Event
from urllib.parse import quote

import pytest

import streamweave_lab as sw
from tests.ops.alerts.test_fire import Prometheus, fail, patiently, refuse_some, source, start

pytestmark = pytest.mark.systems


def changing(name: str, turned: Event, before: Callable[[int], bool], after: Callable[[int], bool]) -> sw.LocalRun:
    """Start a run that refuses 5 % of its items, and whose filter becomes another one when `turned` is set."""
    parse = sw.Map("parse", lambda number: (fail if turned.is_set() and name == "broken" else refuse_some)(number))
    keep = sw.Filter("keep", lambda number: (after if turned.is_set() else before)(number))
    return start(sw.Graph(name, source() >> parse >> keep >> sw.Count("kept"), parse.error >> sw.Count("spill")))


def alerts(prometheus: Prometheus, query: str = "{}") -> set[tuple[str, str]]:
    """Return the firing alerts with their graphs, but not those that a busy machine rightly sets off."""
    expression = query.format('ALERTS{alertstate="firing", cause!="starved process", graph_id!=""}')
    found = prometheus.get(f"query?query={quote(expression)}")["result"]
    return {(each["metric"]["alertname"], each["metric"]["graph_id"]) for each in found}


def test_each_trouble_of_a_run_fires_one_alert_until_it_is_muted_and_a_mere_change_none(tmp_path: Path) -> None:
    turned = Event()
    with ExitStack() as opened:
        runs = {
            "usual": changing("usual", turned, bool, bool),
            "broken": changing("broken", turned, bool, bool),
            "changed": changing("changed", turned, lambda number: number % 10 > 0, lambda number: number % 3 == 0),
            "dry": changing("dry", turned, lambda number: number % 10 > 0, lambda _: False),
        }
        targets = [opened.enter_context(run.serve()).url.removeprefix("http://") for run in runs.values()]
        for run in runs.values():
            opened.callback(lambda run=run: run.ask("stop").result(60))
        prometheus = opened.enter_context(closing(Prometheus(tmp_path, targets)))
        patiently(
            lambda: prometheus.query('streamweave_items_in_total{node_id="parse"} > 2500'), lambda seen: len(seen) == 4
        )
        assert prometheus.query("node:streamweave_errors:ratio_rate5m > 0.01").keys() == runs.keys()
        assert alerts(prometheus, "last_over_time({}[1h])") == set()

        turned.set()
        patiently(
            lambda: prometheus.query('streamweave_incident_info{severity="change"}'), lambda seen: "changed" in seen
        )
        wanted = {("StreamweaveErrors", "broken"), ("StreamweaveYieldCollapsed", "dry")}
        patiently(lambda: alerts(prometheus), lambda seen: seen == wanted)
        assert {graph for _, graph in alerts(prometheus, "last_over_time({}[1h])")} == {"broken", "dry"}

        (incident,) = [each for each in runs["broken"].status().incidents if each.node == "parse"]
        runs["broken"].ask("mute", incident, "1h", reason="known").result(60)
        patiently(lambda: alerts(prometheus), lambda seen: seen == {("StreamweaveYieldCollapsed", "dry")})
