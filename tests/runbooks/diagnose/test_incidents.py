"""How the diagnosis and the runbooks take a run's incidents."""

from __future__ import annotations

import asyncio
import json

import pytest

import streamweave_lab as sw
from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks import confirming
from streamweave_lab.runbooks.catalog import NOTEBOOK_OF
from streamweave_lab.runbooks.diagnose import Cause, Observations, judge
from streamweave_lab.runbooks.diagnose.next_runbook import next_runbook
from streamweave_lab.runbooks.incident import Incident
from streamweave_lab.status.catalogue.causes import CAUSES
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.incidents.incident import IncidentStatus, Mute
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.signals.figures import Finding
from tests.notebooks.cells import proposed
from tests.runbooks.diagnose.test_judging import orders, watched

SEEN_OTHERWISE = {"run failed", "no news", "broken link", "lost quorum", "missing shard"}


@pytest.fixture(scope="module")
def status():
    return watched(orders() >> sw.Map("parse", str) >> sw.Count("out")).status


def incident(cause, severity="trouble", node="parse", **fields):
    return IncidentStatus(f"{cause} {node}", cause, node, severity, f"{node} has {cause}", 50.0, **fields)


def having(status, *incidents):
    return status.model_copy(update={"incidents": incidents})


def judged(status, *incidents, **observed):
    return judge(Observations(status.taken_at, having(status, *incidents), **observed))


def proposal(monkeypatch, seen, runbook, **parameters):
    async def answer(_):
        return seen

    async def diagnose(*_, **__):
        return judge(Observations(seen.taken_at, seen))

    monkeypatch.setattr(Incident, "status", answer)
    monkeypatch.setattr(confirming, "diagnose", diagnose)
    return asyncio.run(proposed(runbook, url="http://127.0.0.1:1", **parameters))


@pytest.mark.parametrize("cause", sorted(CAUSES.keys() - SEEN_OTHERWISE))
def test_each_trouble_is_the_cause_and_has_the_notebook_of_the_catalogue(status, cause):
    found = judged(status, incident(cause))
    assert (found.is_trouble, found.runbook) == (True, NOTEBOOK_OF[CAUSES[cause].runbook])
    assert (found.findings[0].node, found.findings[0].since) == ("parse", 50)
    assert json.loads(json.dumps(found.as_json()))["findings"][0]["incident"]["cause"] == cause


@pytest.mark.parametrize(
    "cause", ["starved process", "slow checkpoint", "old items", "dry sink", "slow exchange", "collapsed yield",
              "changed share", "changed volume", "hot key", "failed attempts"],
)  # fmt: skip
def test_the_runbook_of_a_cause_proposes_the_repair(status, monkeypatch, cause):
    seen = having(status, incident(cause, CAUSES[cause].level))
    assert proposal(monkeypatch, seen, CAUSES[cause].runbook, edit_command="") == ["repair_command"]


def test_a_step_is_declared_normal_only_with_a_reason_which_stays_text(status, monkeypatch):
    seen = having(status, incident("hot key", "change"), incident("changed volume", "change", "orders"))
    none = {"repair_command": "", "deploy_command": ""}
    assert proposal(monkeypatch, seen, "results_have_changed", **none) == []
    assert proposal(monkeypatch, seen, "results_have_changed", node="out") == []
    assert proposal(monkeypatch, seen, "results_have_changed", node="orders", normal_because="a $SALE; really") == [
        "streamweave-lab mute 'changed volume orders' --normal --reason 'a $SALE; really'"
    ]


def test_a_step_is_left_alone_while_a_slow_node_may_explain_it(status, monkeypatch, capsys):
    seen = having(status, incident("slow node"), incident("changed volume", "change", "orders"))
    assert proposal(monkeypatch, seen, "results_have_changed") == []
    assert "Follow the runbook backpressure." in capsys.readouterr().out


def test_a_mere_change_is_a_hint_that_still_leads_to_its_runbook(status, monkeypatch, capsys):
    change = incident("changed share", "change")
    found = judged(status, change)
    assert (found.cause, found.is_trouble, [each.incident for each in found.hints]) == ("healthy", False, [change])
    assert next_runbook(found).path.name == "results_have_changed.ipynb"
    assert proposal(monkeypatch, having(status, change), "not_ready") == []
    assert "follow the runbook results_have_changed" in capsys.readouterr().out


@pytest.mark.parametrize(("until", "ended", "is_trouble"), [(1e6, None, True), (None, 60.0, False)])
def test_muted_trouble_counts_unless_its_level_was_declared_normal(status, until, ended, is_trouble):
    muted = incident("refused items", muted=Mute(60, until, "anna", "known"), ended=ended)
    found = judged(status, incidents=(muted,)) if ended else judged(status, muted)
    assert (found.is_trouble, "by anna: known" in str(found)) == (is_trouble, True)


@pytest.mark.parametrize(("severity", "cause"), [("trouble", "unknown"), ("change", "healthy"), ("doom", "unknown")])
def test_a_cause_of_a_later_release_is_quoted(status, severity, cause):
    rust = incident("rust", severity, runbook="oil_it")
    found = judged(status.model_copy(update={"findings": (Finding("rust", "parse", "rusty", 50),)}), rust)
    assert (found.cause, found.changes, "parse has rust" in str(found)) == (cause, (), True)


@pytest.mark.parametrize(("cause", "verdict"), [("server away", "healthy"), ("broken rule", "broken rule")])
def test_an_ended_incident_is_a_hint_unless_it_has_made_results_wrong(status, cause, verdict):
    found = judged(status, incidents=(incident(cause, ended=70.0),))
    assert (found.cause, [each.until for each in (*found.findings, *found.hints)]) == (verdict, [70])


def test_an_incident_ends_with_its_process(status):
    end = RunEnd("killed", heard_at=status.taken_at)
    found = judge(Observations(500, past=(PastRun(end, having(status, incident("slow node"))),)))
    assert (found.cause, [(each.cause, each.until) for each in found.hints]) == ("killed", [("slow node", 120)])


def test_a_starved_process_blames_no_node(status):
    stall = EventStatus(at=100, event="loop.stalled", level="warning", message="", subject="parse", seconds=9)
    stalling = status.model_copy(update={"events": (stall,) * 3})
    starved = incident("starved process", node=None, effects=(Finding("growing lag", "orders", "it lags", 50),))
    found = judged(stalling, starved)
    assert (judged(stalling).cause, [each.cause for each in found.findings]) == ("blocked loop", ["starved process"])
    assert "it leads to: it lags" in str(found)


def test_refused_items_have_their_incident_and_their_errors():
    check = sw.Map("check", lambda n: 1 / (n < 6000))
    busy = sw.Replay("orders", range(100_000), every=0.01)
    (found,) = judge(watched(busy >> check >> sw.Count("out"), check.error >> sw.Count("kept"))).findings
    assert (found.cause, found.incident.node) == (Cause.REFUSED_ITEMS, "check")
    assert all(words in str(found) for words in ("ZeroDivisionError", "it leads to: out has got nothing"))


def test_a_log_alone_gives_its_incidents_as_hints():
    lines = ({"event": "incident.began", "code": code, "node_id": "a", "message": "so"} for code in ("hot key", "rust"))
    assert [each.cause for each in judge(Observations(9, log="\n".join(map(json.dumps, lines)))).hints] == ["hot key"]


@pytest.mark.parametrize(("until", "is_trouble"), [(None, False), (1e6, True)])
def test_counted_refusals_are_only_a_hint_once_their_level_was_declared_normal(until, is_trouble):
    parse = sw.Map("parse", lambda _: 1 / 0)
    refusing = watched(orders() >> parse >> sw.Count("out"), parse.error >> sw.Count("dead")).status
    muted = incident("refused items", muted=Mute(60, until, "anna"), ended=60.0)
    assert judged(refusing, incidents=(muted,)).is_trouble == is_trouble
