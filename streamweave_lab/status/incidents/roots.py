"""Tell roots from effects, by the edges of the graph and by when each symptom began.

A symptom is an effect if less input from upstream, or backpressure from downstream, explains it.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from math import inf
from typing import NamedTuple

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.status.incidents.symptom import RANKS, Symptom
from streamweave_lab.status.signals.look import StatusLook
from streamweave_lab.status.signals.retained_logs import LOG

_WAY_SECONDS = 3.0
"""Items need no longer than this from one node to the next, unless something holds them."""
_AT_ONCE_SECONDS = 10.0
_SHORTLY_SECONDS = 30.0
_SOON_SECONDS = 120.0

_STOPPING_ALL = {"starved process", "blocked loop", "broken link", "shard crashes", "lost quorum", "missing shard"}
_HOLDING_ALL = {"store lock lost", "store away", "slow checkpoint", "slow exchange", "edges wait for each other"}
_HOLDING = {"server away", "hanging item", "node restarts", "slow node"}
_WRONG_TIME = {"time in the future", "old items", "quiet split", "same time", "late items"}
_SHARES = {"changed share", "collapsed yield"}
_LAGS = {"growing lag", "falling behind"}
_SLOWER_INPUT = {"silent source", "changed volume", "quiet split", "same time", *_LAGS}
_LACKS = {"dry sink", "old data"}
_EXCUSABLE = {*_SHARES, "dry sink", "hot key", "changed volume", "same time", "quiet split", "falling behind"}
"""What a usual step or silence excuses. A declared limit or rule holds at night too."""
_WITHOUT_EFFECTS = {"run failed", "growing state", "near limit", "old data"}
_BY_OTHER_ITEMS = {
    "refused items": _WAY_SECONDS,
    "failed attempts": _WAY_SECONDS,
    "hot key": _AT_ONCE_SECONDS,
    "slow node": _SHORTLY_SECONDS,
    "broken rule": _SHORTLY_SECONDS,
}
"""What another mix of items can bring about, and how soon that shows."""


class Group(NamedTuple):
    """The symptoms of one incident."""

    root: Symptom
    others: tuple[Symptom, ...]
    """Those at its place, and then its effects, upstream first."""

    @property
    def symptoms(self) -> tuple[Symptom, ...]:
        """The root and the others."""
        return self.root, *self.others


def groups_of(look: StatusLook, symptoms: Iterable[Symptom]) -> list[Group]:
    """Return the symptoms by incident. Suspects that explain nothing are left out, and so is what is usual."""
    order = {node.name: index for index, node in enumerate(look.status.nodes)}
    upstream_first = sorted(symptoms, key=lambda each: (order.get(each.node or "", -1), RANKS[each.cause]))
    parents: dict[int, Symptom] = {}

    def root_of(symptom: Symptom) -> Symptom:
        while id(symptom) in parents:
            symptom = parents[id(symptom)]
        return symptom

    for effect in upstream_first:
        causes = (each for each in upstream_first if _explains(look, each, effect) and root_of(each) is not effect)
        if (cause := min(causes, key=partial(_distance, effect), default=None)) is not None:
            parents[id(effect)] = cause
    found = (each for each in upstream_first if each.weight == "found" and root_of(each).weight != "usual")
    groups = []
    for members in grouped((root_of(each).place, each) for each in found).values():
        root = min(map(root_of, members), key=lambda each: RANKS[each.cause])
        others = sorted((each for each in members if each is not root), key=lambda each: each.place != root.place)
        groups.append(Group(root, tuple(others)))
    return groups


def _distance(effect: Symptom, cause: Symptom) -> tuple[bool, float]:
    """Rank the causes that could explain an effect: backpressure where a source waits, and then by their times."""
    is_pressed = effect.is_held_back or effect.cause in _LAGS
    return is_pressed and cause.cause not in _HOLDING, abs(cause.since - effect.since)


def _begins_with(cause: Symptom, effect: Symptom, seconds: float = _AT_ONCE_SECONDS) -> bool:
    """Like `_follows`, but stricter. An effect that needs no time to travel cannot come before its cause."""
    return effect.since + effect.blur >= cause.since and _follows(cause, effect, seconds)


def _follows(cause: Symptom, effect: Symptom, seconds: float) -> bool:
    """Return whether `effect` began with `cause`, or up to so many seconds later."""
    return -_AT_ONCE_SECONDS - effect.blur <= effect.since - cause.since <= seconds + cause.blur


def _explains(look: StatusLook, cause: Symptom, effect: Symptom) -> bool:
    if cause is effect or cause.cause in _WITHOUT_EFFECTS:
        return False
    if cause.weight == "usual" and effect.cause not in _EXCUSABLE:
        return False
    if effect.limit == LOG:
        return _retains_log(look, cause, effect)
    if cause.cause in _STOPPING_ALL or cause.cause in _HOLDING_ALL:
        return _holds_up(look, cause, effect)
    if cause.node is None or effect.node is None:
        return effect.cause == "slow checkpoint" and cause.cause in _HOLDING and cause.weight == "found"
    if cause.node == effect.node:
        return _explains_at_its_node(cause, effect)
    if effect.node in look.after(cause.node):
        return _reaches(look, cause, effect)
    if cause.cause in _HOLDING and effect.cause in _SHARES and len(look.by_name[effect.node].items_in) > 1:
        # Backpressure holds the inputs of a join back unevenly.
        is_behind_both = ({cause.node, effect.node} <= look.after(source) for source in look.held_back)
        return any(is_behind_both) and _follows(cause, effect, _SOON_SECONDS)
    if cause.cause == effect.cause == "hot key":  # on two branches
        return cause.quotes == effect.quotes and _follows(cause, effect, _SHORTLY_SECONDS)
    return cause.cause in _HOLDING and _presses(look, cause, effect)


def _retains_log(look: StatusLook, cause: Symptom, log: Symptom) -> bool:
    """Return whether a symptom keeps a source from reading its server's log, or the run from releasing it."""
    if cause.since > log.since:
        return False
    if cause.cause in _HOLDING:  # a checkpoint waits for a node that stands still, wherever that is
        return cause.is_total or cause.node in look.after(str(log.node))
    return cause.cause in _STOPPING_ALL or cause.cause in _HOLDING_ALL or cause.cause == "checkpoint fails"


def _presses(look: StatusLook, cause: Symptom, effect: Symptom) -> bool:
    """Return whether backpressure from a node explains a symptom that does not lie downstream of it."""
    after = look.after(str(effect.node))
    if cause.node not in after:  # a join that waits for one input holds the other back
        return effect.is_held_back and cause.is_total and not after.isdisjoint(look.after(str(cause.node)))
    if effect.cause == "same time":  # on workers, event time moves only with commits, which wait for every node
        return (effect.is_held_back or bool(look.status.shards and cause.is_total)) and _follows(cause, effect, inf)
    return effect.is_held_back or effect.cause in _LAGS or effect.cause == "slow node"


def _explains_at_its_node(cause: Symptom, effect: Symptom) -> bool:
    if effect.place[1] == "room":
        return cause.cause in _HOLDING and cause.is_total
    if cause.cause == "hot key":  # a window then sends fewer results
        return effect.cause in _SHARES and _begins_with(cause, effect, _SHORTLY_SECONDS)
    if cause.place != effect.place or RANKS[cause.cause] >= RANKS[effect.cause]:
        return False
    return _follows(cause, effect, _SOON_SECONDS if cause.weight == "suspect" else inf)


def _holds_up(look: StatusLook, cause: Symptom, effect: Symptom) -> bool:
    """Return whether trouble of the whole run explains a symptom."""
    families = cause.place[1], effect.place[1]
    if effect.cause == "slow checkpoint" and families[0] == "loop":
        return True
    if effect.node is None:
        is_related = families[0] == families[1] or families == ("workers", "store")
        return is_related and RANKS[cause.cause] < RANKS[effect.cause]
    if effect.is_held_back or effect.cause in _LAGS or effect.cause == "old data":
        return True
    if effect.cause == "dry sink" or (look.status.shards and effect.cause in ("same time", "quiet split")):
        return cause.is_total or _follows(cause, effect, _AT_ONCE_SECONDS)
    is_slower = effect.cause in _SLOWER_INPUT or effect.cause in _SHARES
    return cause.cause in _STOPPING_ALL and is_slower and _follows(cause, effect, _SHORTLY_SECONDS)


def _reaches(look: StatusLook, cause: Symptom, effect: Symptom) -> bool:
    """Return whether a symptom explains one that lies downstream of it."""
    name = str(effect.node)
    has_stopped = cause.is_total and _follows(cause, effect, inf)
    if effect.cause == "old data" and (cause.cause in _HOLDING or cause.cause in _LAGS):
        return True
    if effect.cause in _LACKS or (effect.cause in _SHARES and effect.weight == "suspect"):
        return (has_stopped and cause.weight != "usual") or _follows(cause, effect, _SOON_SECONDS)
    if effect.cause in _SHARES or effect.cause == "no matches":
        state = look.facts[name].state
        if state is None and len(look.by_name[name].items_in) == 1:
            return cause.cause != "same time" and _follows(cause, effect, _AT_ONCE_SECONDS)
        # A window or a join shows a change of its input only when its items leave.
        stay = state.keeps_for if state and state.keeps_for < inf else 0.0
        return _follows(cause, effect, stay + (_SOON_SECONDS if cause.is_total else _SHORTLY_SECONDS))
    if effect.place[1] == "room":
        return has_stopped and cause.cause not in _SHARES and cause.cause != "refused items"
    if effect.cause in _WRONG_TIME:
        return cause.cause in _WRONG_TIME or (effect.cause != "late items" and has_stopped)
    if effect.cause == "falling behind":
        return cause.cause in _SLOWER_INPUT or cause.cause in _HOLDING
    is_other_mix = cause.weight == "found" and (cause.cause in _SHARES or cause.cause == "hot key")
    if effect.cause == "slow node":  # only a branch that gets more
        is_other_mix &= cause.has_risen and len(look.by_name[str(cause.node)].items_in) == 1
    seconds = _BY_OTHER_ITEMS.get(effect.cause)
    return is_other_mix and seconds is not None and _begins_with(cause, effect, seconds)
