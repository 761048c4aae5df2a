"""One row of the table brings a counter into the Status, its text, the metrics, the console and the sum over shards."""

import asyncio

import streamweave_lab as sw
from streamweave_lab.cluster.virtual import run_shards_to_end
from streamweave_lab.engine.readings.build_status import read_summary
from streamweave_lab.jupyter.frames import summary_message
from streamweave_lab.status.counters import COUNTERS
from streamweave_lab.status.document import NodeStatus
from streamweave_lab.status.metrics import FAMILIES
from streamweave_lab.status.shards.combined import continued
from streamweave_lab.testing.loop import run_virtual

ROWS = [{"at": at, "k": key} for at in (1, 5, 3, 9) for key in "abcd"]


class Last(sw.KeyedStep):
    seen = sw.PerKey(0)

    def on_item(self, row):
        self.seen = row["at"]


def disordered(source):
    return sw.Graph("g", source >> Last("last", key="k") >> sw.Count("out"))


def test_each_counter_is_a_field_of_the_status():
    assert {each.field for each in COUNTERS} <= NodeStatus.model_fields.keys()


def test_a_declared_counter_is_shown_exported_and_summed_over_shards():
    graph = disordered(sw.Replay("rows", ROWS, time="at", lag=60))
    [family] = (each for each in FAMILIES if each.name == "out_of_order_items")
    for status in (graph.run_to_end().status(), run_shards_to_end(graph, None, 3).status()):
        assert dict(family.read(status)) == {("g", "rows"): None, ("g", "last"): 4, ("g", "out"): None}
        assert "4 out of order (see in_order=True)" in str(status)


def test_the_console_of_a_run_in_this_process_gets_the_counter_while_it_runs():
    async def main():
        run = disordered(sw.Queue("rows", time="at", lag=60)).start()
        for row in ROWS:
            await run["rows"].put(row)
        await asyncio.sleep(1)
        counts = summary_message(read_summary(run.execution))["counts"]
        await run.drain()
        return counts

    assert [(each["node"], each["count"]) for each in run_virtual(main())] == [("last", 4)]


def test_a_counter_does_not_fall_when_a_shard_is_taken_over():
    earlier, now = (disordered(sw.Replay("rows", rows, time="at", lag=60)).run_to_end() for rows in (ROWS, ROWS[:1]))
    running = now.status().model_copy(update={"state": "running"})
    assert continued(earlier.status(), running).node("last").out_of_order == 4
