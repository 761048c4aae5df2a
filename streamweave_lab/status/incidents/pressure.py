"""The rule for what holds a run up: a slow node, call or store, a blocked loop, or too little processor time.

Most of these are only suspects. A run at full speed always has a bottleneck, which is no trouble until it falls behind.
"""

from __future__ import annotations

from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.diagnosis.causes import HANGS_SECONDS
from streamweave_lab.status.document import NodeStatus
from streamweave_lab.status.incidents.present import STALL_SECONDS
from streamweave_lab.status.lag import is_behind, lag_sentence
from streamweave_lab.status.signals.look import StatusLook
from streamweave_lab.status.signals.overview import time_text
from streamweave_lab.status.signals.process import is_starved
from streamweave_lab.status.text.summary import LONG_SECONDS

_LASTING_SECONDS = 6.0
_LAGGING_SECONDS = 15.0
_LEAST_GAIN = 20
"""In items; in seconds if a source does not count its backlog."""


def judge_pressure(look: StatusLook) -> None:
    """Find what holds the run up, and the sources whose lag grows."""
    status = look.status
    starved = max((each.starved or 0.0 for each in status.processes), default=0.0)
    if is_starved(status) and (began := look.lasting("starved process", None, _LASTING_SECONDS)):
        sentence = (
            f"the process gets too little processor time: it waits for a processor {starved:.0%} of the time; "
            "end other work on this machine, or raise its CPU limit"
        )
        look.find("starved process", None, sentence, began=began, weight="suspect")
    for event in look.new_events:
        if event.event == "loop.stalled" and (seconds := event.seconds or 0.0) >= STALL_SECONDS:
            look.find("blocked loop", event.subject, event.message, began=look.steady_at - seconds, is_total=True)
    slowest, cause = status.bottleneck_node, "slow node" if status.bottleneck_node else "slow exchange"
    is_in_graph = status.bottleneck and status.bottleneck_edge and (slowest or status.shards)
    if is_in_graph and (began := look.lasting(cause, slowest, _LASTING_SECONDS)):
        sentence = f"{status.bottleneck}; the run falls behind, so make it faster, or give it more slots or workers"
        look.find(cause, slowest, sentence, began=began, weight="suspect")
    for node in look.nodes:
        if (oldest := node.oldest_seconds or 0.0) >= (node.hangs_after or HANGS_SECONDS) / 3:
            sentence = f"{node.name} has waited {time_text(oldest)} for the result of an item; give it a timeout="
            look.find(
                "hanging item", node.name, sentence, began=look.steady_at - oldest, weight="suspect", is_total=True
            )
        if node.restarts > look.past.restarts.setdefault(node.name, node.restarts):  # its rest may be over already
            look.find(
                "node restarts",
                node.name,
                f"{node.name} has failed {how_many(node.restarts, 'time')}, and was restarted",
            )
        look.past.restarts[node.name] = node.restarts
        _judge_lag(look, node)
    awaited = status.awaited
    if awaited and not awaited.nodes and awaited.seconds >= LONG_SECONDS:
        sentence = f"a checkpoint has waited {time_text(awaited.seconds)} for the store or a sink; see to their servers"
        look.find("slow checkpoint", None, sentence, began=look.steady_at - awaited.seconds)


def _judge_lag(look: StatusLook, node: NodeStatus) -> None:
    """Find a backlog that grows steadily. That of a source which only waits for its next poll does not count."""
    lag = node.backlog_seconds if node.backlog is None else node.backlog
    trends = (each for each in look.trends("lag", node.name, lag) if each.is_rising and each.gain >= _LEAST_GAIN)
    lasted = max((each.seconds for each in trends), default=0.0)
    is_reading = node.name in look.held_back or (node.quiet_seconds or 0.0) < _LASTING_SECONDS
    if lag and is_behind(node):
        look.habits.note(f"{node.name}/lag", look.status.taken_at, lag)
        if lasted >= _LAGGING_SECONDS and is_reading:
            weight = "usual" if look.is_usual_gap(f"{node.name}/lag", lag) else "found"
            look.find("growing lag", node.name, lag_sentence(node), began=look.steady_at - lasted, weight=weight)
