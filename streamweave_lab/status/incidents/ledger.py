"""The ledger follows the groups of symptoms from look to look, so that each stays one incident."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field, replace
from math import inf

from streamweave_lab.helpers.showing import show
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.edits import RecentEdits
from streamweave_lab.status.incidents.incident import CHANGE, TROUBLE, Edit, IncidentStatus, Mute
from streamweave_lab.status.incidents.memory import newest_first
from streamweave_lab.status.incidents.roots import Group
from streamweave_lab.status.incidents.standing import incident_of, new_id
from streamweave_lab.status.incidents.symptom import Identity, Place, place_of
from streamweave_lab.status.signals.figures import Finding

KEPT = 300
"""How many ended incidents are kept. Changes go first."""
_MOST_EFFECTS = 30
_RETURN_SECONDS = 300.0
"""An incident that comes again within this time is the same one."""
_AFTERMATH_SECONDS = 60.0
"""The effects of an incident get so long to end after its root."""
_MAY_BE_EFFECTS = ("changed share", "collapsed yield", "dry sink")
_WAITING_SECONDS = 3.0
"""These become an incident only after this time, because their cause may be found a look later."""
_FIRST_PATIENCE = 15.0
"""An incident that has returned stays open for so long without symptoms, and twice as long with each further return."""

News = tuple[str, IncidentStatus]
"""What has happened to an incident, such as "began", and the incident."""


@dataclass
class _LedgerEntry:
    incident: IncidentStatus
    seen_at: float
    """When its root was last found."""
    members: frozenset[Identity] = frozenset()
    """The identities of all symptoms that it has had."""
    levels: tuple[str, ...] = ()
    patience: float = 0.0
    effects: dict[Place, Finding] = field(default_factory=dict)
    """All that it has had. While it is open, it shows only the present ones."""
    is_cut_short = False
    """Whether it has ended only because its run did."""

    @property
    def place(self) -> Place:
        return _place_of(self.incident)


class IncidentLedger:
    """The incidents of one run, and of those before it. Times are wall time in seconds."""

    def __init__(self) -> None:
        self._entries: dict[str, _LedgerEntry] = {}
        self._counts: Counter[Place] = Counter()
        self._waiting: dict[Place, float] = {}
        self._started_at: float | None = None

    @property
    def incidents(self) -> tuple[IncidentStatus, ...]:
        """All that are kept, newest first."""
        return newest_first(entry.incident for entry in list(self._entries.values()))

    def inherit(self, incidents: Iterable[IncidentStatus], last_at: float) -> None:
        """Add the ended incidents of earlier runs, the last of which went on until `last_at`."""
        entries = {each.id: _LedgerEntry(each, each.ended or each.began) for each in incidents}
        for entry in entries.values():
            entry.is_cut_short = entry.seen_at >= last_at - _WAITING_SECONDS
        self._entries = entries | self._entries

    def enter(self, incidents: Iterable[IncidentStatus]) -> None:
        """Add incidents that a Status has shown, and that no look has found."""
        for each in incidents:
            if each.id not in self._entries or self._entries[each.id].incident.ended:
                self._enter(each)

    def follow(self, groups: list[Group], edits: RecentEdits, status: Status) -> Iterator[News]:
        """Take in the groups of one look, and yield the news."""
        now, self._started_at = status.taken_at, status.started_at
        recent = [each for each in self._entries.values() if now - (each.incident.ended or now) <= _RETURN_SECONDS]
        left = {each.incident.id: each for each in recent}
        waiting, self._waiting = self._waiting, {}
        for group in groups:
            new = _incident_of(group, edits.before(group.root))
            if entry := _continued_by(new, left.values()):
                del left[entry.incident.id]
                if news := self._renew(entry, new, group, now):
                    yield news, entry.incident
            elif not any(_is_aftermath(each, group, now) for each in recent):
                since = self._waiting[group.root.place] = waiting.get(group.root.place, now)
                if new.cause not in _MAY_BE_EFFECTS or now - since >= _WAITING_SECONDS:
                    entry = self._enter(self._named(new))
                    self._renew(entry, new, group, now)
                    yield "began", entry.incident
        for entry in left.values():
            if entry.incident.ended is None and now - entry.seen_at >= entry.patience:
                effects = tuple(each for place, each in entry.effects.items() if place != entry.place)[:_MOST_EFFECTS]
                entry.incident = replace(
                    entry.incident, ended=max(entry.seen_at, entry.incident.began), effects=effects
                )
                yield "ended", entry.incident
        self._forget_oldest(now)

    def adopted(self, new: IncidentStatus) -> IncidentStatus:
        """Return an incident that no look has seen yet, with the id and the mute that it will get. From any thread."""
        for entry in list(self._entries.values()):
            old = entry.incident
            is_recent = new.began - (old.ended or inf) <= _RETURN_SECONDS
            if (
                is_recent
                and entry.place == _place_of(new)
                and new.cause != "run failed"
                and not _is_another(entry, new)
            ):
                return replace(_updated(old, new), muted=self._mute_of(new, new.began))
        return replace(self._named(new) if self._counts else new, muted=self._mute_of(new, new.began))

    def mute(self, incident_id: str, mute: Mute | None, now: float) -> tuple[IncidentStatus, tuple[str, ...]]:
        """Set or remove the mute of an incident. Return it, and the levels to accept. Raises: ValueError."""
        entry = self._entries.get(incident_id)
        if entry is None:
            raise ValueError(f"there is no incident {show(incident_id)}; run.incidents() lists them with their ids")
        incident, is_normal = entry.incident, mute is not None and mute.is_normal
        if incident.cause == "run failed":
            raise ValueError("a failure cannot be muted; repair its cause, and start the run again")
        if is_normal and (incident.ended or not entry.levels):
            why = "has ended" if incident.ended else f"({incident.cause}) is not about a share or a volume"
            remedy = 'mute it for a time, such as "1h"'
            raise ValueError(f"the incident {why}, so it has no level that could be normal; {remedy}")
        for other in self._entries.values():  # the newest word holds
            if _is_alike(other.incident, incident) and (earlier := _in_force(other.incident, now)):
                other.incident = replace(other.incident, muted=replace(earlier, until=now))
        entry.incident = replace(incident, muted=mute, ended=now if is_normal else incident.ended)
        return entry.incident, entry.levels if is_normal else ()

    def _enter(self, incident: IncidentStatus) -> _LedgerEntry:
        entry = self._entries[incident.id] = _LedgerEntry(incident, incident.began)
        self._counts[entry.place] += 1
        return entry

    def _renew(self, entry: _LedgerEntry, new: IncidentStatus, group: Group, now: float) -> str | None:
        """Bring an incident up to date, and return what is new about it."""
        old = entry.incident
        is_later = new.after and new.after.at > old.began + group.root.blur + _WAITING_SECONDS
        if _place_of(old) == _place_of(new) and (old.after or is_later):  # a later edit has not caused it
            new = _incident_of(group, old.after)
        entry.effects |= {place_of(each.cause, each.node): each for each in (*old.effects, *new.effects)}
        entry.is_cut_short = False
        new = _updated(old, new)
        new = entry.incident = replace(new, muted=self._mute_of(new, now))
        entry.seen_at = group.root.seen_at
        entry.members |= {each.identity for each in group.symptoms}
        has_level = group.root.levels or group.root.weight == "suspect"
        entry.levels = tuple(name for each in group.symptoms for name in each.levels if has_level)
        if new.is_alarming and (old.severity != new.severity or old.muted):
            return "worsened"
        if old.ended is None:
            return None
        entry.patience = min(_RETURN_SECONDS, 2 * entry.patience or _FIRST_PATIENCE)
        return "returned"

    def _named(self, new: IncidentStatus) -> IncidentStatus:
        place = _place_of(new)
        return replace(new, id=new_id(self._started_at, place, self._counts[place]))

    def _mute_of(self, incident: IncidentStatus, now: float) -> Mute | None:
        """Return the mute that holds now for this cause and node. It may have been set on an earlier incident."""
        alike = (each.incident for each in list(self._entries.values()) if _is_alike(each.incident, incident))
        return next(filter(None, (_in_force(each, now) for each in alike)), None)

    def _forget_oldest(self, now: float) -> None:
        if (surplus := len(self._entries) - KEPT) > 0:
            ended = [each for each in self.incidents if each.ended and not _in_force(each, now)]
            for each in sorted(ended, key=lambda each: (each.severity == TROUBLE, each.began))[:surplus]:
                del self._entries[each.id]


def _place_of(incident: IncidentStatus) -> Place:
    return place_of(incident.cause, incident.node)


def _is_alike(one: IncidentStatus, other: IncidentStatus) -> bool:
    return (one.cause, one.node) == (other.cause, other.node)


def _in_force(incident: IncidentStatus, now: float) -> Mute | None:
    mute = incident.muted
    return mute if mute is not None and mute.until is not None and mute.until > now else None


def _incident_of(group: Group, after: Edit | None) -> IncidentStatus:
    """Return a group as an incident without an id."""
    began = min(each.since for each in group.symptoms if each.place == group.root.place)
    return replace(
        incident_of("", group.root.as_root(after)),
        severity=TROUBLE if any(each.is_trouble for each in group.symptoms) else CHANGE,
        began=max(began, after.at) if after else began,
        effects=tuple(each.finding() for each in group.others[:_MOST_EFFECTS]),
        after=after,
    )


def _continued_by(new: IncidentStatus, entries: Collection[_LedgerEntry]) -> _LedgerEntry | None:
    """Return the incident that goes on: one at the same place, or an open one whose root is now an effect."""
    for entry in entries:
        old = entry.incident
        was_accepted = old.muted is not None and old.muted.is_normal
        is_left_over = old.ended is None and (new.cause, new.node, None) in entry.members
        is_milder = old.severity == TROUBLE != new.severity and not is_left_over
        if entry.place == _place_of(new) and not (was_accepted or is_milder or _is_another(entry, new)):
            return entry
    still_open = (each for each in entries if each.incident.ended is None)
    return next((each for each in still_open if (each.incident.cause, each.incident.node) in new.symptoms), None)


def _is_another(entry: _LedgerEntry, new: IncidentStatus) -> bool:
    """Return whether an incident at the place of an ended one has another cause, or follows a new edit."""
    old = entry.incident
    if old.ended is None or entry.is_cut_short:
        return False
    had_this_cause = new.cause == old.cause or (new.cause, new.node, None) in entry.members
    return not had_this_cause or (new.after is not None and new.after.kind != "restart" and new.after.at > old.ended)


def _is_aftermath(entry: _LedgerEntry, group: Group, now: float) -> bool:
    """Return whether a group is only what is left of an incident whose root has just gone."""
    found = {each.identity for each in group.symptoms if each.weight == "found"}
    return now - entry.seen_at < _AFTERMATH_SECONDS and found <= entry.members


def _updated(old: IncidentStatus, new: IncidentStatus) -> IncidentStatus:
    """Return an incident after a look. Its severity never falls."""
    severity = TROUBLE if old.severity == TROUBLE else new.severity
    return replace(new, id=old.id, severity=severity, began=min(old.began, new.began))
