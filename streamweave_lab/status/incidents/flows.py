"""The one rule for where items go: each share and volume is compared with its own steady past.

The shares are those of a node's ports, and of its matches, errors, late items, failed attempts and hottest key, and
those of a source's splits. `levels.py` finds the steps, and `silences.py` the places where nothing comes at all.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from math import inf
from typing import NamedTuple

from streamweave_lab.graph.facts import Facts
from streamweave_lab.helpers.showing import raised_where, show
from streamweave_lab.status.document import NodeStatus
from streamweave_lab.status.incidents.levels import GrowthSample, Level, LevelShift
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.incidents.symptom import WEIGHTS, Weight
from streamweave_lab.status.lag import is_behind
from streamweave_lab.status.signals.look import StatusLook
from streamweave_lab.status.signals.yields import has_collapsed, matches, may_saturate

_SETTLED_SECONDS = 1800.0
"""A change that has lasted so long is the new normal."""
_BURST_SECONDS = 300.0
"""A source that sends more for a shorter time has a burst."""
_FORMER_SECONDS = 86_400.0
"""A level that returns to its former value within this time is not reported."""
_INHERITED_SECONDS = 3600.0
"""Older shares say too little about a new run."""
_FIRST_SECONDS = 120.0
_MOST = 0.5
_HOT = 0.3
_OUTPUT_FACTOR = 1.15
_BAD = {
    "refused items": (
        "refuses {now} of its items",
        "status.node({node}).why_refused() has the errors",
    ),
    "late items": ("finds {now} of its items late", "run.lateness() tells which lag= would keep them"),
    "failed attempts": ("fails in {now} of its attempts", "see to the service that it calls"),
}
"""The causes whose share should be small: the words for it, and the remedy."""


class _Counters(NamedTuple):
    """One level of a node, now."""

    name: str
    cause: str
    whole: float
    part: float
    words: str = ""
    """What follows the name of the node, with {now} for the level."""

    @property
    def kind(self) -> str:
        """The end of its name, such as "yield"."""
        return self.name.partition("/")[2]


class _Stepped(NamedTuple):
    counters: _Counters
    level: Level
    step: LevelShift
    weight: Weight


def _counters_of(node: NodeStatus, facts: Facts, at: float) -> Iterator[_Counters]:
    """Yield the levels of a node. Those that only repeat another are left out."""
    name = node.name
    taken = sum(node.items_in.values()) if node.role != "source" else node.sent + node.errors + node.late
    yield _Counters(f"{name}/error", "refused items", taken, node.errors)
    if node.late or node.lateness is not None:
        yield _Counters(f"{name}/late", "late items", taken, node.late)
    if node.failed_attempts is not None:
        done = node.sent if node.role == "step" else taken
        yield _Counters(f"{name}/attempts", "failed attempts", done + node.failed_attempts, node.failed_attempts)
    if sample := node.key_sample:
        yield _Counters(
            f"{name}/hottest", "hot key", sample.seen, sample.hottest, "gets {now} of its items for one key"
        )
    if node.role == "source":
        yield _Counters(f"{name}/volume", "changed volume", at, taken, "sends {now}")
        splits = node.splits.listed if node.splits and len(node.splits.listed) > 1 else ()
        for split in splits:
            words = f"gets {{now}} of its items from the split {show(split.name)}"
            yield _Counters(f"{name}/split {split.name}", "changed volume", taken, split.items, words)
        return
    if facts.changes or (node.inserts is not None and len(node.items_in) == 1):
        return  # what it sends depends on which rows happen to change, and repeats rightly give nothing
    if node.judged is not None:
        words = f"{'matches' if matches(facts) else 'passes on'} {{now}} of its items"
        yield _Counters(f"{name}/yield", "changed share", node.judged, node.passed or 0, words)
    if len(node.items_in) > 1:
        for port, items in node.items_in.items():
            words = f"gets {{now}} of its input by its port {show(port)}"
            yield _Counters(f"{name}/input {port}", "changed share", taken, items, words)
    ports = [port for port in node.items_out if port not in ("error", "late")]
    if len(ports) > 1 or facts.multiplies or (facts.drops and node.judged is None):
        for port in ports:
            words = f"sends {{now}} of its input by its port {show(port)}"
            yield _Counters(f"{name}/port {port}", "changed share", taken, node.items_out[port], words)


class Flows:
    """Follows the shares and volumes of one run."""

    def __init__(self) -> None:
        self._levels: dict[str, dict[str, Level]] = {}
        """By node, and by the name of the level."""
        self._inherited: dict[str, GrowthSample] = {}
        self._normal: dict[str, float] = {}
        self._before_normal: dict[str, Level] = {}
        self._former: dict[str, tuple[float, float]] = {}
        """The level before a change that has settled, and when that was."""
        self._unusual: dict[str, LevelShift] = {}
        """The steps that no habit has excused. That stays so while they last."""
        self._most_since: dict[str, float] = {}
        self._warm_at: dict[str, float] = {}
        """By node: the event time at which its state is as full as it will get."""

    def judge(self, look: StatusLook) -> None:
        """Find the levels that have stepped, and the nodes at which most items fail."""
        if look.at > _FIRST_SECONDS:  # the rest belongs to nodes that are gone
            self._inherited = {}
        for node in look.nodes:
            facts = look.facts[node.name]
            counters = [*_counters_of(node, facts, look.steady_at)]
            levels = self._levels_of(look, node, counters)
            stepped = []
            for each in counters:
                level = levels[each.name]
                if level.is_volume and (node.name in look.silent or is_behind(node)):
                    level.skip()
                    if node.name in look.silent:
                        look.habits.note(each.name, look.status.taken_at, 0.0)
                elif level.follow(look.steady_at, each.whole, each.part) and level.has_past:
                    look.habits.note(each.name, look.status.taken_at, level.past.level)
                if each.cause in _BAD:
                    self._judge_bad(look, node, each, level)
                elif level.step and (found := self._weighed(look, node, each, level, level.step)):
                    stepped.append(found)
            for cause in {each.counters.cause for each in stepped}:
                _find_change(look, node, [each for each in stepped if each.counters.cause == cause])

    def accept(self, names: tuple[str, ...]) -> None:
        """Take the present value of these levels as normal."""
        for levels in self._levels.values():
            for name in levels.keys() & names:
                level = levels[name]
                self._normal[name] = level.latest[-1].level if level.latest else level.past.level
                self._before_normal[name], levels[name] = level, Level(is_volume=level.is_volume)

    def revoke(self, nodes: Collection[str | None]) -> None:
        """Forget the levels that were declared normal at these nodes."""
        self._normal = {name: each for name, each in self._normal.items() if name.partition("/")[0] not in nodes}
        for levels in (levels for node, levels in self._levels.items() if node in nodes):
            for name in levels.keys() & self._before_normal.keys():
                levels[name] = self._before_normal.pop(name)
                levels[name].skip()

    def saved(self) -> dict[str, object]:
        """Return its fields of the Memory. An open step leaves its past, so that the next run finds it too."""
        shares = {
            name: tuple(level.step.before if level.step else level.past)
            for levels in self._levels.values()
            for name, level in levels.items()
            if level.has_past and not level.is_volume
        }
        inherited = {name: tuple(each) for name, each in self._inherited.items()}
        return {"shares": inherited | shares, "normal": dict(self._normal)}

    def inherit(self, memory: Memory, wall: float) -> None:
        """Begin with the past of an earlier run."""
        self._normal = memory.normal | self._normal
        if wall - memory.at <= _INHERITED_SECONDS:
            self._inherited = {name: GrowthSample(*each) for name, each in memory.shares.items()}
            self._levels.clear()

    def _levels_of(self, look: StatusLook, node: NodeStatus, counters: list[_Counters]) -> dict[str, Level]:
        """Return the levels of a node. Those whose past no longer applies begin anew."""
        old = self._levels.get(node.name, {})
        has_other_splits = node.splits is not None and old.keys() != {each.name for each in counters}
        is_unsettled = node.name in look.in_history or self._has_just_filled(look, node)
        has_other_input = node.name in look.with_other_input and (node.state_keys is not None or node.role == "source")
        if old and len(old) == len(counters) and not (has_other_splits or is_unsettled or has_other_input):
            return old
        levels = self._levels[node.name] = {}
        for each in counters:
            is_volume = each.kind == "volume"
            is_stale = is_unsettled or has_other_input or (has_other_splits and not is_volume)
            inherited = self._inherited.pop(each.name, None)
            is_lasting = each.cause in _BAD or (each.cause == "hot key" and node.name not in look.in_history)
            if each.name in old and (is_lasting or not is_stale):
                levels[each.name] = old[each.name]
            else:  # a state may begin empty, and then has other shares
                applies = each.cause in _BAD or node.state_keys is None
                levels[each.name] = Level(is_volume=is_volume, inherited=inherited if applies else None)
        return levels

    def _has_just_filled(self, look: StatusLook, node: NodeStatus) -> bool:
        """Return whether a node's first entries have just expired. A join only then sends those without a match."""
        state = look.facts[node.name].state
        if state is None or not 0 < state.keeps_for < inf or node.frontier is None:
            return False
        if node.frontier < self._warm_at.setdefault(node.name, node.frontier + state.keeps_for):
            return False
        self._warm_at[node.name] = inf
        return True

    def _is_usual(self, look: StatusLook, name: str, level: Level, step: LevelShift) -> bool:
        """Return whether a level was like this at about this time yesterday or a week ago, or before a change."""
        if self._unusual.get(name) is not step:
            now = level.past.level
            former, settled_at = self._former.get(name, (0.0, -inf))
            similar = [*look.habits.nearest(name, look.status.taken_at, now), self._normal.get(name)]
            similar.append(former if look.steady_at - settled_at < _FORMER_SECONDS else None)
            if any(each is not None and not level.differs(each, now) for each in similar):
                return True
            self._unusual[name] = step
        return False

    def _weighed(
        self, look: StatusLook, node: NodeStatus, counters: _Counters, level: Level, step: LevelShift
    ) -> _Stepped | None:
        """Return the step of a level that is not bad in itself; None if it is not worth reporting."""
        lasted, has_risen = look.steady_at - step.began, level.past.level > step.before.level
        has_settled = lasted > _SETTLED_SECONDS and not _is_collapse(counters, level, step)
        if has_settled or not _is_news(look, node, counters, step.before, level.past):
            self._former[counters.name] = step.before.level, look.steady_at
            level.step = None
            return None
        if self._is_usual(look, counters.name, level, step):
            return _Stepped(counters, level, step, "usual")
        is_burst = level.is_volume and has_risen and lasted < _BURST_SECONDS
        return _Stepped(counters, level, step, "suspect" if is_burst else "found")

    def _judge_bad(self, look: StatusLook, node: NodeStatus, counters: _Counters, level: Level) -> None:
        """Find a share of errors, late items or failed attempts that has risen, or is over a half."""
        name, step = counters.name, level.step
        if step and step.before.level > level.past.level:
            step = level.step = None
        is_most = len(level.latest) == 2 and min(each.level for each in level.latest) > _MOST
        if is_most:
            latest = level.latest[0].plus(level.latest[1])
            now, began = latest.level, self._most_since.setdefault(name, look.steady_at - latest.seconds)
            is_most = now > (normal := self._normal.get(name, 0.0)) and level.differs(normal, now)
        elif step:
            now, began = level.past.level, step.began
        if not is_most:
            self._most_since.pop(name, None)
            if not step or self._is_usual(look, name, level, step) or level.latest[-1].level <= step.before.level:
                return
        before = step.before.level if step else level.past.level
        words, remedy = _BAD[counters.cause]
        against = f", against {_share_text(before)} before" if level.has_past and level.differs(before, now) else ""
        kind = ""
        if counters.cause == "refused items" and node.refusals:
            kind = f", most often with {node.refusals[0].kind}{raised_where(node.refusals[0].place)}"
        look.find(
            counters.cause,
            node.name,
            f"{node.name} {words.replace('{now}', _share_text(min(1.0, now)))}{against}{kind}",
            hint=remedy.format(node=show(node.name)),
            began=began,
            blur=step.blur if step else level.latest[0].seconds,
            levels=(name,),
            is_grave=is_most,
            is_total=now > 0.99,
        )


def _is_news(look: StatusLook, node: NodeStatus, counters: _Counters, before: GrowthSample, now: GrowthSample) -> bool:
    """Return whether a step says something about the items, and not only about the kind of node."""
    has_risen = now.level > before.level
    if counters.cause == "hot key":
        return has_risen and now.level >= _HOT
    if counters.kind.startswith("input "):
        return True
    if node.judged is not None and not has_risen:
        return not may_saturate(look.facts[node.name], node.passed or 0, node.state_keys)
    if node.state_keys is None or node.judged is not None:
        return True
    # A window sends by time. So its share rises when its input falls, although its output does not.
    sends, sent = now.part / now.seconds, before.part / before.seconds
    return sends > _OUTPUT_FACTOR * sent if has_risen else sends < sent / _OUTPUT_FACTOR


def _is_collapse(counters: _Counters, level: Level, step: LevelShift) -> bool:
    return counters.kind == "yield" and has_collapsed(step.before.level, level.past.whole, level.past.part)


def _find_change(look: StatusLook, node: NodeStatus, stepped: list[_Stepped]) -> None:
    """Make one symptom of the steps of a node that have the same cause."""
    weight = min((each.weight for each in stepped), key=WEIGHTS.index)
    told = [each for each in stepped if each.weight == weight]
    counters, level, step, _ = max(told, key=_says_most)
    text = volume_text if level.is_volume else _share_text
    sentence = f"{node.name} {counters.words.replace('{now}', text(level.past.level), 1)}"
    sentence += f", against {text(step.before.level)} before"
    quotes, hint = None, "see whether its producers have changed"
    if counters.cause == "hot key":
        quotes = f"; it is {node.key_sample.key}" if node.key_sample and node.key_sample.key else None
        hint = "one key cannot be divided among workers, so see whether it is a real one"
    elif counters.cause == "changed share":
        suspect = "keys and times" if matches(look.facts[node.name]) else "fields"
        hint = f"see whether the {suspect} of its input have changed"
    look.find(
        "collapsed yield" if _is_collapse(counters, level, step) else counters.cause,
        node.name,
        sentence + (quotes or ""),
        hint=hint,
        began=min(each.step.began for each in told),
        blur=step.blur,
        weight=weight,
        quotes=quotes,
        has_risen=any(each.level.past.level > each.step.before.level for each in told),
        levels=tuple(each.counters.name for each in stepped),
        is_total=counters.cause == "changed share" and any(not each.level.past.part for each in told),
    )


def _says_most(stepped: _Stepped) -> tuple[bool, float]:
    """Rank a yield or a volume first. Of ports and splits, the one that has changed by the largest factor follows."""
    low, high = sorted((stepped.level.past.level, stepped.step.before.level))
    return stepped.counters.kind in ("yield", "volume"), high / (low + 0.01)


def _share_text(share: float) -> str:
    if not share:
        return "none"
    return f"{max(share, 0.001):.1%}" if share < 0.095 else f"{share:.0%}"


def volume_text(rate: float) -> str:
    """Return items a second in words, such as "3 items a minute"."""
    amount, unit = (rate, "a second") if rate >= 1 else (rate * 60, "a minute")
    return f"{amount:,.0f} items {unit}" if amount >= 10 else f"{amount:.2g} items {unit}"
