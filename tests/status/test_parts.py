"""Which part of a cluster is called broken, and that every view names the same one."""

from __future__ import annotations

from collections.abc import Callable
from itertools import product

import pytest

from streamweave_lab import Status
from streamweave_lab.cli.commands.status import _as_text
from streamweave_lab.cli.commands.top.header import header
from streamweave_lab.jupyter.static_view import picture, static_view
from streamweave_lab.ops.metrics.series_limit import measured
from streamweave_lab.runbooks.diagnose import Cause, Diagnosis, Observations, judge
from streamweave_lab.status.condition import readiness, reason
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.explain import explain
from streamweave_lab.status.shards.parts import broken_parts
from tests.status.example import with_parts

Document = Callable[..., Status]

CASES = {
    "coordinator ++, standby ++, worker ++": [],
    "coordinator ??, worker ??": [],
    "coordinator ++, worker -+, worker ++": [("worker", "store")],
    "coordinator ?+, worker -+": [("worker", "store")],
    "coordinator ++, worker +-": [("worker", "scheduler")],
    "coordinator ?+, worker --": [("worker", "both")],
    "coordinator ++, standby --, worker ++": [("standby", "both")],
    "coordinator -+, standby ??, worker ++": [("coordinator", "store")],
    "coordinator +-, standby ++, worker ??": [("coordinator", "scheduler")],
    "coordinator --, standby ??, worker ??": [("coordinator", "both")],
    "coordinator -+, standby ??, worker -+": [("store", "all")],
    "coordinator +-, standby +-, worker ??": [("scheduler", "all")],
    "coordinator -+, worker --, worker -+": [("store", "all"), ("worker", "both")],
    "standby ++, coordinator ++": [],
    "standby -+, coordinator ??": [("standby", "store")],
}


@pytest.mark.parametrize("processes", CASES)
def test_the_links_decide_which_part_is_broken(document: Document, processes: str) -> None:
    broken = broken_parts(document(**with_parts(processes)))
    assert [(each.role, each.link) for each in broken] == CASES[processes]
    assert all(each.name in each.text for each in broken)


def test_no_broken_link_goes_unnamed_and_no_server_is_blamed_that_somebody_reaches(document: Document) -> None:
    for links in product("+-?", repeat=6):
        status = document(**with_parts("coordinator {}{}, standby {}{}, worker {}{}".format(*links)))
        roles = {each.role for each in broken_parts(status)}
        assert bool(roles) == ("-" in links)
        assert "store" not in roles or "+" not in links[::2]
        assert "scheduler" not in roles or "+" not in links[1::2]


def test_nothing_is_broken_in_a_run_that_has_ended(document: Document) -> None:
    assert broken_parts(document(state="stopped", **with_parts("coordinator ++, worker --"))) == ()


def diagnosed(status: Status) -> Diagnosis:
    """Diagnose a Status without the example's troubles in nodes."""
    calm = status.model_copy(update={"nodes": (), "edges": (), "config": None, "bottleneck_node": None})
    return judge(Observations(status.taken_at, calm))


def views(status: Status) -> list[str]:
    top = "\n".join(line.plain for line in header(status, width=500))
    return [top, _as_text(status), picture(status), static_view(status), str(explain(status)), str(diagnosed(status))]


@pytest.mark.parametrize("processes", CASES)
def test_all_views_name_the_same_parts(document: Document, processes: str) -> None:
    status = document(**with_parts(processes))
    for part, view in product(broken_parts(status), views(status)):
        assert part.text in view
    series = {family.name: series for family, series in measured(status)}.get("cluster_broken_part", {})
    assert [(role, link) for _, role, _, link in series] == CASES[processes]
    assert "://" not in str(series)
    assert diagnosed(status).is_trouble == bool(series)


@pytest.mark.parametrize(
    ("processes", "cause"),
    [("coordinator ++, worker -+", Cause.BROKEN_LINK), ("coordinator -+, worker -+", Cause.STORE_AWAY)],
)
def test_shards_that_wait_blame_the_store_only_if_nobody_reaches_it(
    document: Document, processes: str, cause: Cause
) -> None:
    status = document(**with_parts(processes), **readiness(reason("outage", "shard 1 waits", code="away")))
    assert [each.cause for each in diagnosed(status).findings] == [cause]


def test_a_process_that_is_heard_nowhere_is_not_said_to_lack_only_a_link(document: Document) -> None:
    assert diagnosed(document(**with_parts("coordinator ++, standby -?"))).cause is Cause.COORDINATOR_LOST
    assert diagnosed(document(**with_parts("coordinator ++, worker ?-"))).cause is Cause.WORKER_LOST


def test_the_coordinator_names_the_standbys_that_it_hears(document: Document) -> None:
    shard_line = str(document(**with_parts("coordinator ++, standby ++, standby --"))).splitlines()[1]
    assert shard_line.split("; ")[1:] == ["host-1:4100 stands by for host-0:4100"]


def test_a_standby_says_so_and_has_no_figures_of_the_run(document: Document) -> None:
    status = document(**with_parts("standby ++, coordinator ++"))
    for view in views(status):
        assert "standing by" in view
        assert "quorum" not in view
    assert diagnosed(status).cause is Cause.STANDING_BY
    assert [(family.name, *series.values()) for family, series in measured(status)] == [("cluster_standby", 1)]


@pytest.mark.parametrize(
    ("name", "cause"), [("coordinator.took_over", Cause.TAKEOVER), ("store.went_back", Cause.STORE_WENT_BACK)]
)
def test_a_failover_is_named_for_some_minutes_and_then_a_hint(document: Document, name: str, cause: Cause) -> None:
    def after(seconds: float) -> Diagnosis:
        event = EventStatus(at=document().taken_at - seconds, event=name, level="warning", message="")
        return diagnosed(document(events=(event,), **with_parts("coordinator ++")))

    assert (after(60).cause, after(60).is_trouble) == (cause, False)
    assert (after(3600).cause, [each.cause for each in after(3600).hints]) == (Cause.HEALTHY, [cause])
