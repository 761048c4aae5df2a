"""A Status that is recorded or sent has the figures of its time, without what only makes it long."""

from streamweave_lab.recording.entries import MOMENT, RecordEntry
from streamweave_lab.recording.moments import history_of, shortened, with_history
from streamweave_lab.recording.reading import RecordedRun
from streamweave_lab.status.document import NodeStatus
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.shards.combined import combine, nodes_of_shard
from streamweave_lab.status.shards.sent import to_send
from streamweave_lab.status.signals.durations import Durations
from streamweave_lab.status.signals.figures import CheckpointRecord
from tests.ops.metrics.signals import HISTORY, TAILED, with_signals
from tests.ops.metrics.test_prometheus import KEPT
from tests.recording.shop import shop

PERCENTILES = Durations({}, 0.0, {}, TAILED.median, TAILED.p99)


def leaking():
    status = shop({"price": 1}).run_to_end().status()
    return with_signals(status.model_copy(update={"state": "running", "ended_at": None, "checkpoint": KEPT}))


def test_a_killed_run_leaves_its_figures_and_all_its_latest_checkpoints():
    status = leaking()
    entries = [RecordEntry.of(MOMENT, 1003 + n, shortened(status, HISTORY if n else ())) for n in range(30)]
    run = RecordedRun(entries, RunEnd("killed"))
    assert run.moment(29).checkpoint.history == HISTORY[:1]
    last = run.last_status()
    assert last.node("read") == status.node("read").model_copy(update={"call_duration": PERCENTILES})
    for field in ("checkpoint", "limits", "processes", "findings"):
        assert getattr(last, field) == getattr(status, field)


def test_a_field_of_a_node_that_may_be_none_is_none_if_it_is_left_out():
    assert {each.default for each in NodeStatus.model_fields.values() if "None" in str(each.annotation)} == {None}


def test_a_worker_sends_only_the_checkpoints_that_the_combined_status_has():
    status, graph = leaking(), shop()
    histories = [tuple(CheckpointRecord(9 * shard - n, 0.1, "committed") for n in range(20)) for shard in range(4)]
    whole = {shard: with_history(status, history) for shard, history in enumerate(histories)}
    sent = to_send(whole)
    assert combine(graph, sent) == combine(graph, whole)
    assert [len(history_of(each)) for each in sent.values()] == [1, 1, 6, 15]


def test_the_nodes_of_a_shard_have_only_percentiles():
    assert nodes_of_shard(leaking(), ["out"])[0].latency == PERCENTILES
