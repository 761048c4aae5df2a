"""The rule for event time that goes wrong where it begins: it stands still, goes back, or runs ahead of the clock."""

from __future__ import annotations

from streamweave_lab.graph.walks import time_origins
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import show
from streamweave_lab.status.diagnosis.standstill import LOSING, makes_watermarks
from streamweave_lab.status.document import NodeStatus, SplitsStatus, SplitStatus
from streamweave_lab.status.incidents.gaps import Gap
from streamweave_lab.status.shards.splits import quiet_remedy
from streamweave_lab.status.signals.look import StatusLook
from streamweave_lab.status.signals.overview import time_text

_LASTING_SECONDS = 6.0
_FEWEST_ITEMS = 20
_AHEAD_SECONDS = 30.0
_LIVE_SECONDS = 3600.0


class EventTimes:
    """Follows the sources and SetTimes of one run."""

    def __init__(self) -> None:
        self._stands: dict[str, tuple[Gap, int]] = {}
        """By node: for how long its frontier stands, and the items that it had sent when that began."""
        self._losing_from: int | None = None
        """The items that a source had sent when they began to be late."""
        self._quiet: dict[str, tuple[SplitStatus, float]] = {}
        """By source: a split that was found quiet, and since when. It stays so when event time stops waiting for it."""

    def judge(self, look: StatusLook) -> None:
        """Find the origins whose event time is wrong. Call this after the late items have been found."""
        self._judge_standstill(look)
        for node in filter(makes_watermarks, look.nodes):
            self._judge_stand(look, node)
            if node.splits is not None:
                self._judge_quiet(look, node, node.splits)
                _judge_clocks(look, node, node.splits)
        _suspect_origins_of_late_items(look)

    def _judge_standstill(self, look: StatusLook) -> None:
        """Find a source whose items are late. In a thin stream, a few such items in a row are chance."""
        still = look.status.standstill
        if still is None or still.cause not in LOSING:
            self._losing_from = None
            return
        sent = look.by_name[still.source].sent
        if self._losing_from is None:
            self._losing_from = sent
        began = look.lasting(still.cause, still.source, _LASTING_SECONDS)
        if began is not None and sent - self._losing_from >= _FEWEST_ITEMS:
            look.find(still.cause, still.source, still.sentence, began=began, is_total=True)

    def _judge_stand(self, look: StatusLook, node: NodeStatus) -> None:
        frontier = node.frontier or 0.0
        gap, sent = self._stands.get(node.name) or (Gap(look.steady_at, frontier), node.sent)
        if node.name in look.silent or node.name in look.with_other_input or node.stands_for is not None:
            gap = Gap(look.steady_at, frontier)
        gap.follow(look.steady_at, frontier)
        self._stands[node.name] = gap, sent if gap.seconds else node.sent
        meanwhile = node.sent - sent
        if not gap.seconds or meanwhile < _FEWEST_ITEMS:
            return
        look.habits.note(f"{node.name}/stand", look.status.taken_at, gap.seconds)
        if not gap.is_long or (node.quiet_seconds or 0.0) > gap.seconds / 2:
            return
        weight = "usual" if look.is_usual_gap(f"{node.name}/stand", gap.seconds) else "found"
        splits, lasted = node.splits, time_text(gap.seconds)
        holder = splits and splits.holder
        if splits and holder and holder.state == "quiet":
            is_for_ever = splits.idle_after is None and not holder.items
            if (
                is_for_ever
                or meanwhile * holder.items / max(1, sum(each.items for each in splits.listed), sent) >= _FEWEST_ITEMS
            ):
                self._quiet[node.name] = holder, gap.began
        elif gap.was_steady:
            who = f"the split {show(holder.name)} of {node.name}" if holder else node.name
            sentence = (
                f"{who} sends items, but its event time has not advanced for {lasted}, so no window closes; "
                "see whether the clock of its producer stands, or was set back"
            )
            look.find("same time", node.name, sentence, began=gap.began, weight=weight, is_total=True)

    def _judge_quiet(self, look: StatusLook, node: NodeStatus, splits: SplitsStatus) -> None:
        if node.name not in self._quiet:
            return
        then, began = self._quiet[node.name]
        now = next((each for each in splits.listed if each.name == then.name), None)
        # A file that others have followed is not expected to go on.
        if (
            now is None
            or now.items != then.items
            or now.state == "ended"
            or (now.state == "idle" and not look.facts[node.name].is_live and look.facts[node.name].inputs())
        ):
            del self._quiet[node.name]
            return
        name, seconds = f"{node.name}/quiet {now.name}", look.steady_at - began
        look.habits.note(name, look.status.taken_at, seconds)
        sentence = f"the split {show(now.name)} of {node.name} has sent nothing for {time_text(seconds)}"
        if now == splits.holder:
            sentence += f", so no window closes; {quiet_remedy(splits.idle_after)}"
        else:
            sentence += "; see to its producer"
        is_usual = look.is_usual_gap(name, seconds) or (node.name in look.silent and not splits.counts.get("ahead"))
        weight = "usual" if is_usual else "found"
        look.find("quiet split", node.name, sentence, began=began, weight=weight, is_total=True, levels=(name,))

    def accept(self, names: tuple[str, ...]) -> None:
        """Take it as normal that these splits are quiet."""
        for node, (split, _) in [*self._quiet.items()]:
            if f"{node}/quiet {split.name}" in names:
                del self._quiet[node]
                self._stands[node][0].is_accepted = True


def _judge_clocks(look: StatusLook, node: NodeStatus, splits: SplitsStatus) -> None:
    """Find a split that is ahead of the clock while the source as a whole follows it."""
    wall = look.status.taken_at
    ahead = max(splits.listed, key=lambda each: each.watermark or 0.0, default=None)
    if ahead is None or node.frontier is None or not 0 <= wall - node.frontier + 1 < _LIVE_SECONDS:
        return
    if (seconds := (ahead.watermark or 0.0) - wall) >= _AHEAD_SECONDS:
        sentence = (
            f"the split {show(ahead.name)} of {node.name} is {time_text(seconds)} ahead of the clock, so its items go "
            f"into later windows; set the clock of its producer, or give {node.name} ahead="
        )
        look.find("time in the future", node.name, sentence)


def _suspect_origins_of_late_items(look: StatusLook) -> None:
    """Suspect the source whose event times reach a node with late items, if there is only one."""
    late = [each for each in look.findings if each.cause == "late items" and each.node]
    origins = ((time_origins(look.graph, str(each.node)), each) for each in late)
    for origin, found in grouped((nodes[0].name, each) for nodes, each in origins if len(nodes) == 1).items():
        first = min(found, key=lambda each: each.since)
        sentence = f"{origin} sends items that come too late: {first.sentence}"
        began = look.steady_at - (look.status.taken_at - first.since)
        look.find("late items", origin, sentence, began=began, blur=first.blur, weight="suspect")
