from __future__ import annotations

from collections.abc import Callable

import pytest

from streamweave_lab import Status
from streamweave_lab.status.diagnosis.conditions import conditions_of
from streamweave_lab.status.document import ShardState
from streamweave_lab.status.explain import explain
from streamweave_lab.status.shards.problems import quorum_reasons
from streamweave_lab.status.text.summary import shards_text
from tests.messages import Wording, wording
from tests.status.example import on_cluster

Document = Callable[..., Status]


def test_a_cluster_with_a_quorum_keeps_no_run_from_being_ready(document: Document) -> None:
    status = document(**on_cluster("running", "running", "running", "missing"))
    assert status.cluster is not None
    assert not list(quorum_reasons(status.cluster))


@pytest.mark.parametrize(
    ("states", "message"),
    [
        (("running", "missing", "missing", "missing"), wording("one healthy shard of four is no quorum")),
        (("running", "running", "missing", "missing"), wording("half of the shards are no quorum")),
        ((), wording("no shards are no quorum")),
    ],
)
def test_a_lost_quorum_is_a_reason_with_a_cause(
    document: Document, states: tuple[ShardState, ...], message: Wording
) -> None:
    status = document(**on_cluster(*states))
    assert status.cluster is not None
    ((cause, reason, _),) = quorum_reasons(status.cluster)
    assert reason == message
    assert cause == "quorum"


def troubles(status: Status) -> dict[str, str]:
    """cause -> sentence"""
    return {cause: said for cause, said, _ in conditions_of(status, "quorum", "shards")}


def test_each_trouble_of_shards_says_what_to_do(document: Document) -> None:
    assert troubles(document(**on_cluster("running", "running"))) == {}
    found = troubles(document(**on_cluster("running", "missing", "running", versions=(3, 3, 2))))
    assert found == {
        "missing shard": wording("shard 1 is missing"),
        "configuration skew": wording("shard 2 has an old configuration"),
    }
    found = troubles(document(**on_cluster("running", *["missing"] * 8, versions=(3, *[2] * 8))))
    assert list(found) == ["lost quorum", "missing shard"]
    assert found["missing shard"] == wording("many shards are missing")


def test_a_quorum_that_is_lost_without_a_missing_shard_points_to_the_events(document: Document) -> None:
    found = troubles(document(**on_cluster("running", "starting")))
    assert found == {"lost quorum": wording("a quorum lost to shards that are not healthy")}


def test_an_ended_run_has_no_trouble_with_its_shards(document: Document) -> None:
    assert troubles(document(state="stopped", **on_cluster("stopped", "missing"))) == {}


def test_the_text_of_a_status_counts_shards_and_workers_in_one_line(document: Document) -> None:
    status = document(**on_cluster("running", "missing", "running"))
    assert str(status).splitlines()[1] == "  3 shards on 2 workers: 2 running, 1 missing"
    assert str(status).splitlines()[2:] == ["  trouble: missing shard", *str(document()).splitlines()[1:]]
    lost = on_cluster("missing")
    lost["cluster"] = lost["cluster"].model_copy(update={"workers": ()})
    assert shards_text(document(**lost)) == "1 shard: 1 missing"
    assert shards_text(status, states=False) == "3 shards on 2 workers"
    assert shards_text(document()) == ""


def test_explanations_name_a_lost_quorum_once(document: Document) -> None:
    shards = on_cluster("running", "missing", "missing")
    ((cause, reason, _),) = quorum_reasons(shards["cluster"])
    explained = explain(document(ready=False, reasons=(reason,), causes=(cause,), **shards))
    assert [each.facts["cause"] for each in explained.of("ready")] == ["lost quorum"]
    assert [each.facts for each in explained.of("trouble")] == [{"cause": "missing shard", "shards": [1, 2]}]
