"""The rule for places where nothing comes: a silent source, a dry sink, and the node at which the items stop."""

from __future__ import annotations

from collections.abc import Collection
from math import inf

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import show
from streamweave_lab.status.document import EdgeStatus, NodeStatus
from streamweave_lab.status.incidents.flows import volume_text
from streamweave_lab.status.incidents.gaps import Gap
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.incidents.symptom import Weight
from streamweave_lab.status.signals.look import StatusLook
from streamweave_lab.status.signals.overview import time_text

_BAD_PORTS = (".error", ".late")
_Inputs = dict[str, list[EdgeStatus]]


class Silences:
    """Follows the sources and sinks of one run."""

    def __init__(self) -> None:
        self._gaps: dict[str, Gap] = {}
        self._by_input: dict[str, Gap] = {}
        """By sink: its gap, on a clock that counts the items of its sources."""
        self._starved_at: dict[str, float] = {}
        """By sink: when one of its sources was last seen silent."""
        self._inherited: dict[str, tuple[float, float]] = {}
        self._moved: dict[str, tuple[int, float]] = {}
        """By edge: its items, and when they last grew."""
        self._unusual: dict[str, float] = {}
        """By node: the beginning of a gap that no habit has excused."""

    def judge(self, look: StatusLook) -> None:
        """Find the sources and sinks without items. Note in `look.silent` the sources that have an unusual gap."""
        for edge in look.status.edges:
            if self._moved.get(name := edge.name, (None,))[0] != edge.sent:
                self._moved[name] = edge.sent, look.steady_at
        inputs = grouped((edge.receiver, edge) for edge in look.status.edges)
        sources = [node for node in look.status.nodes if node.role == "source"]
        for node in look.nodes:
            if node.role == "source":
                self._judge_source(look, node, self._follow(look, node.name, node.sent + node.errors + node.late))
        for node in look.nodes:
            if node.role == "sink" and node.name not in look.for_bad_items:
                self._judge_sink(look, node, inputs, [each for each in sources if node.name in look.after(each.name)])

    def accept(self, names: tuple[str, ...]) -> None:
        """Take the present gaps of these nodes as normal."""
        for name in self._gaps.keys() & names:
            self._gaps[name].is_accepted = True

    def revoke(self, nodes: Collection[str | None]) -> None:
        """Judge the present gaps of these nodes again."""
        for name, gap in self._gaps.items():
            gap.is_accepted &= name not in nodes

    def saved(self) -> dict[str, object]:
        """Return its field of the Memory."""
        return {"gaps": {name: (gap.rate, gap.longest) for name, gap in self._gaps.items() if gap.is_unusual}}

    def inherit(self, memory: Memory) -> None:
        """Go on with the gaps in which an earlier run has ended."""
        self._inherited = dict(memory.gaps)
        self._gaps.clear()

    def _follow(self, look: StatusLook, name: str, count: int) -> Gap:
        gap = self._gaps.get(name)
        if gap is None or name in look.with_other_input:
            rate, longest = self._inherited.pop(name, (0.0, gap.longest if gap else 0.0))
            gap = self._gaps[name] = Gap(look.steady_at, count, rate, longest)
        gap.follow(look.steady_at, count)
        if gap.seconds:
            look.habits.note(f"{name}/gap", look.status.taken_at, gap.seconds)
        return gap

    def _weight(self, look: StatusLook, node: NodeStatus, gap: Gap) -> Weight:
        """Return whether `quiet=` or a habit excuses a gap."""
        if node.name in look.graph._quiet:
            return "found" if _is_overdue(node) else "usual"
        if self._unusual.get(node.name) != gap.began and look.is_usual_gap(f"{node.name}/gap", gap.seconds):
            return "usual"
        self._unusual[node.name] = gap.began
        return "found"

    def _judge_source(self, look: StatusLook, node: NodeStatus, gap: Gap) -> None:
        if not gap.is_unusual and not (_is_overdue(node) and (gap.is_long or node.name in look.graph._quiet)):
            return
        look.silent[node.name] = gap.began
        sentence = f"{node.name} has sent nothing for {time_text(gap.seconds)}"
        if gap.is_unusual:
            sentence += f", after {volume_text(gap.rate)}"
        hint = "see to its producers, or declare with quiet= that it may be silent"
        levels = () if node.name in look.graph._quiet else (node.name,)
        weight = self._weight(look, node, gap)
        look.find(
            "silent source",
            node.name,
            sentence,
            began=gap.began,
            weight=weight,
            is_total=True,
            levels=levels,
            hint=hint,
        )

    def _judge_sink(self, look: StatusLook, node: NodeStatus, inputs: _Inputs, sources: list[NodeStatus]) -> None:
        wanted = [edge for edge in inputs.get(node.name, ()) if not edge.source.endswith(_BAD_PORTS)]
        received, offered = sum(edge.received for edge in wanted), sum(each.sent for each in sources)
        gap = self._follow(look, node.name, received)
        by_input = self._by_input.setdefault(node.name, Gap(offered, received))
        by_input.follow(offered, received)
        if any(each.name in look.silent for each in sources):
            self._starved_at[node.name] = look.steady_at
        elif not by_input.rate and gap.allows(look.steady_at - self._starved_at.get(node.name, -inf)):
            return  # the run began in a silence, which has only just ended
        began = gap.began
        # Less input explains it, or input that changes no result. That counts only if none comes at all.
        if (by_input.rate and not by_input.misses_many) or node.name in look.past.behind_tables:
            began = max((look.silent[each.name] for each in sources if each.name in look.silent), default=inf)
        if gap.is_unusual and began < inf and self._weight(look, node, gap) == "found":
            sentence = f"{node.name} has got nothing for {time_text(gap.seconds)}, after {volume_text(gap.rate)}"
            look.find("dry sink", node.name, sentence, began=began, levels=(node.name,), blur=gap.longest)
            if began == gap.began:
                self._suspect_where_items_stop(look, inputs, wanted, gap)

    def _suspect_where_items_stop(self, look: StatusLook, inputs: _Inputs, edges: list[EdgeStatus], gap: Gap) -> None:
        """Walk up from a dry sink, along the edges that moved last, to a node that still gets items."""
        while edges:
            edge = max(edges, key=lambda each: self._moved[each.name][1])
            if edge.queued:  # its receiver does not take them, which is another rule's business
                return
            edges = inputs.get(edge.sender, [])
            if any(self._moved[each.name][1] > look.steady_at - gap.seconds / 2 for each in edges):
                port, began = show(edge.source.rpartition(".")[2]), self._moved[edge.name][1]
                sentence = f"{edge.sender} gets items, but sends none by its port {port}"
                look.find(
                    "changed share",
                    edge.sender,
                    sentence,
                    began=began,
                    blur=gap.longest,
                    weight="suspect",
                    is_total=True,
                )
                still = look.status.standstill
                if still and look.facts[edge.sender].waits_for and edge.sender in look.after(still.source):
                    cause = "quiet split" if still.split else still.cause
                    look.find(cause, still.source, still.sentence, began=began, weight="suspect", is_total=True)
                return


def _is_overdue(source: NodeStatus) -> bool:
    return source.quiet_limit is not None and (source.quiet_seconds or 0.0) > source.quiet_limit
