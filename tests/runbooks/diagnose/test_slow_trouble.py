"""How the diagnosis takes a run's own findings, and a death from lack of memory."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

import streamweave_lab as sw
from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.confirming import Examination
from streamweave_lab.runbooks.diagnose import Cause, Observations, judge
from streamweave_lab.runbooks.diagnose.causes import DELAYS
from streamweave_lab.runbooks.incident import Incident, Output
from streamweave_lab.state.outages import problem_code
from streamweave_lab.status.older import completed
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.signals.figures import Finding, Limit, ProcessStatus
from tests.runbooks.diagnose.test_judging import orders, watched

MB = 1_000_000


@pytest.fixture(scope="module")
def status():
    return watched(orders() >> sw.Map("parse", str) >> sw.Deduplicate("unique", str, 60) >> sw.Count("out")).status


def having(status, *findings):
    """Return a Status with these findings, as a release without incidents gives it."""
    fields = {name: value for name, value in status if name != "incidents"}
    return completed(sw.Status(**fields | {"findings": findings}))


def slowed(status):
    nodes = tuple(each.model_copy(update={"expected": None}) for each in status.nodes)
    return status.model_copy(update={"nodes": nodes, "bottleneck_node": "parse", "bottleneck": "parse is slow"})


def lasting(status, end):
    return PastRun(end, status, (status.model_copy(update={"taken_at": status.taken_at - 60}),))


def dead(status, *, own=605, counted=605, state=400, how="killed", **facts):
    """Return the record of a process under a limit of 700 MB, in which `parse` was slow at the end."""
    process = ProcessStatus("here:1", own * MB, 0.0, Limit("memory", counted * MB, 700 * MB, "byte"), "cgroup")
    nodes = [each.model_copy(update={"state_bytes": each.state_bytes and state * MB}) for each in status.nodes]
    last = slowed(status.model_copy(update={"processes": (process,), "nodes": nodes}))
    end = RunEnd(how, started_at=last.started_at, heard_at=last.taken_at, state="running", **facts)
    return Observations(last.taken_at + 30, past=(lasting(last, end),))


@pytest.mark.parametrize("facts", [{}, {"how": "failed", "node": "parse", "problem_code": problem_code(MemoryError())}])
def test_after_a_death_from_lack_of_memory_only_the_largest_state_is_named(status, facts):
    found = judge(dead(status, **facts))
    assert found.cause == "out of memory"
    assert [each.node for each in (*found.findings, *found.hints)] == ["unique", None]
    assert "unique had the largest state: about 400.0 MB" in str(found)


@pytest.mark.parametrize("facts", [{"own": 100, "counted": 100}, {"own": 100}, {"signal": "SIGTERM"}])
def test_a_kill_with_room_or_large_neighbours_or_after_a_signal_is_only_a_kill(status, facts):
    found = judge(dead(status, **facts))
    assert (found.cause, found.findings[1:]) == ("killed", ())


def test_a_small_state_is_not_blamed_for_a_full_memory(status):
    found = judge(dead(status, state=1))
    assert (found.cause, found.findings[0].node) == ("out of memory", None)
    assert "your own code" in str(found)


def test_the_lack_of_memory_still_comes_first_after_a_restart(status):
    anew = status.model_copy(update={"started_at": status.taken_at + 10, "taken_at": status.taken_at + 30})
    first = judge(replace(dead(status), status=anew)).findings[0]
    assert (first.cause, first.node, first.is_over) == ("out of memory", "unique", True)


def test_a_runbook_does_not_take_old_data_for_the_cause_behind_a_slow_node(status):
    old = slowed(having(status, Finding("old data", "out", "it is old", since=5.0)))
    found = judge(Observations(old.taken_at, old, (lasting(old, RunEnd("running")),)))
    assert [each.cause for each in found.findings] == ["slow node", "old data"]
    assert found.findings[1].since == 5
    seen = Examination(Incident("", store="unused"), found, old, Output(0, ""))
    assert seen.confirms(Cause.OLD_DATA, unless=DELAYS) is None


def test_a_finding_of_a_later_release_is_quoted_and_not_called_healthy(status):
    found = judge(Observations(status.taken_at, having(status, Finding("rust", "out", "out is rusting", 5.0))))
    assert (found.cause, found.doubts) == ("unknown", ("the run has found: out is rusting",))


def test_a_log_alone_gives_its_findings_as_hints():
    line = {"event": "finding.began", "code": "growing state", "node_id": "unique", "message": "it grows"}
    (hint,) = judge(Observations(100.0, log=json.dumps(line))).hints
    assert (hint.cause, hint.node, hint.evidence) == ("growing state", "unique", ("it grows",))
