"""Resume a shard whose store has lost commits, as after a failover to a replica that was behind.

A shard is a copy of the graph on a worker. Its sinks have written the rows of the lost commits, and its sources have
acknowledged their items. The rows come again in another order, so a sink must not skip as many as it has. It gets a new
writer instead, and takes the later rows back if it can. Each shard does that for its own rows only.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from streamweave_lab.connector_base.destination_sink import destination_sinks
from streamweave_lab.connector_base.driver.handover import with_new_writer
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.resuming.going_back import effects_on_sources_and_sinks, sources_without_replay
from streamweave_lab.engine.resuming.trials.asking import NOT_ASKED, Answers
from streamweave_lab.graph.graph import Graph


def after_lost_commits(
    resume: Resume | None, graph: Graph, places: Mapping[str, Collection[int]], shard: int, answers: Answers = NOT_ASKED
) -> Resume | None:
    """Return the `resume` of a shard so that its sinks give up their later rows, and its run says what cannot go back.

    `graph` is the whole graph, and `places` has the shards of each node. `answers` are those of its sources.
    """
    if resume is None:
        return None
    kept = dict(resume.kept)
    for sink in destination_sinks(graph):
        if sink.name in kept and sink._can_change_writer():
            keeps_rows = not sink._removes_rows() or bool(sources_without_replay(graph, sink, graph.nodes, answers))
            label = shard if len(places[sink.name]) > 1 else None
            state = with_new_writer(sink, kept[sink.name].state, label, keeps_rows=keeps_rows)
            kept[sink.name] = replace(kept[sink.name], state=state)
    effects = effects_on_sources_and_sinks(graph, graph.nodes, "the last commit that the store has", answers)
    warnings = tuple(effect for effect in effects if effect.node in kept and not effect.is_harmless)
    return replace(resume, kept=kept, effects=warnings, has_lost_commits=True)
