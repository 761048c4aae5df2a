"""Track the other processes of a run and their links, for a coordinator or standby.

Coordinators never talk to each other. Each leaves its note in two places: on the store's board, and with the scheduler.
A note that keeps changing in one place shows that its writer reaches that server. So a broken link can be told from a
dead process. A coordinator that is alone writes its note only once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING

from streamweave_lab.cluster.board import NOTE_SECONDS, ProcessNote, read_notes, write_note
from streamweave_lab.cluster.coordinator.roster import MISSING_SECONDS
from streamweave_lab.cluster.messages import machine
from streamweave_lab.errors import StateError, UnreachableError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.outages import impatiently
from streamweave_lab.status.document import PartStatus

if TYPE_CHECKING:
    from streamweave_lab.cluster.coordinator.coordinator import Coordinator

_SILENT_LOOKS = 3
"""A process whose note was the same at so many looks in a row does not reach that server."""
_SILENT_SECONDS = _SILENT_LOOKS * NOTE_SECONDS
_NEWS_SECONDS = 10.0
"""When the scheduler dies, the notes of others may say so this much later than this process knows it."""
_GONE_SECONDS = 60.0
"""A worker that has left the scheduler is shown for this long, unless another joins. It may have left on purpose."""


class _Notes:
    """The notes of processes in one place. Time counts in looks, so that an outage of the reader blames nobody."""

    def __init__(self) -> None:
        self.by_name: dict[str, ProcessNote] = {}
        self.appeared: dict[str, int] = {}
        self.changed: dict[str, int] = {}
        """By name: the number of the look that found the note new. The first look, 0, also finds those of the dead."""
        self._look = -1
        self._looked_at = -inf

    def update(self, texts: Mapping[str, str]) -> None:
        self._look += 1
        self._looked_at = SYSTEM_CLOCK.now()
        notes = {name: ProcessNote.model_validate_json(text) for name, text in texts.items() if ":" in name}
        self.appeared = {name: self.appeared.get(name, self._look) for name in notes}
        self.changed = {n: self.changed[n] if note == self.by_name.get(n) else self._look for n, note in notes.items()}
        self.by_name = notes

    def hears(self, name: str, if_absent: bool | None = None) -> bool | None:
        """Return whether a process keeps changing its note here; None if that is not known."""
        if SYSTEM_CLOCK.now() - self._looked_at > _SILENT_SECONDS:
            return None
        if name not in self.changed:
            return if_absent
        if self._look - self.changed[name] >= _SILENT_LOOKS:
            return False
        return True if self.changed[name] else None


class Peers:
    """The other processes of one run. Use it on the coordinator's event loop."""

    def __init__(self, cluster: Coordinator) -> None:
        self._cluster = cluster
        self._name = str(machine())
        self._in_store = _Notes()
        self._at_scheduler = _Notes()
        self._had_scheduler_at = -inf
        self.url: str | None = None
        """Where others can reach the HTTP server of this process."""
        self.leader: str | None = None
        """The process that had the lease last while this one stood by."""

    def watch(self) -> None:
        """Exchange notes from now on. Each place has its own chore, because the other may not answer."""
        self._cluster.begin_chore("notes in the store", self._watch_store)
        self._cluster.begin_chore("notes at the scheduler", self._watch_scheduler)

    def coordinators(self) -> dict[str, ProcessNote]:
        """Return the newest note of each other coordinator or standby, dead or alive."""
        return {
            name: max(note, self._at_scheduler.by_name.get(name, note), key=lambda each: each.written_at)
            for name, note in self._in_store.by_name.items()
            if note.role != "worker" and name != self._name
        }

    def living(self) -> dict[str, ProcessNote]:
        """Return those of the `coordinators` that are heard in either place."""
        others = self.coordinators().items()
        return {name: note for name, note in others if self._in_store.hears(name) or self._at_scheduler.hears(name)}

    def parts(self) -> Iterator[PartStatus]:
        """Yield all parts of the cluster for the Status, this process first."""
        cluster, own = self._cluster, self._own_note()
        is_away = cluster.store.lease_problem or (cluster.store.outage.why and cluster.store.outage.code == "away")
        yield _part(own, self._name, not is_away, cluster.reaches_scheduler)
        if cluster.reaches_scheduler:
            self._had_scheduler_at = SYSTEM_CLOCK.now()
        for name, note in self.coordinators().items():
            if not self._is_replaced(name):
                in_store = self._in_store.hears(name)
                scheduler = note.reaches_scheduler if in_store else self._at_scheduler.hears(name, if_absent=in_store)
                if cluster.reaches_scheduler is False and SYSTEM_CLOCK.now() < self._had_scheduler_at + _NEWS_SECONDS:
                    scheduler = None
                yield _part(note, name, in_store, scheduler)
        yield PartStatus(role="scheduler", name=cluster.workers.address)
        yield PartStatus(role="store", name=cluster.job.store)
        yield from self._workers()

    def withdraw(self) -> None:
        """Remove the note of this process, which ends in order. Call this in the store's thread."""
        if self._in_store.by_name:
            with suppress(StateError):
                self._exchange({self._name: None})

    def _workers(self) -> Iterator[PartStatus]:
        heartbeats, note = self._cluster.heartbeats, ProcessNote(role="worker")
        for member in (*heartbeats.members.values(), *heartbeats.gone):
            if not member.is_admitted:
                continue
            is_heard = self._in_store.hears(member.name)
            if member.gone_at is None and member.silent_seconds < MISSING_SECONDS:
                yield _part(note, member.name, member.reaches_store, scheduler=True)
            elif member.gone_at is None or is_heard or SYSTEM_CLOCK.now() - member.gone_at < _GONE_SECONDS:
                scheduler = False if self._cluster.reaches_scheduler else None
                if member.silent_seconds < _SILENT_SECONDS + NOTE_SECONDS:  # its notes will tell in a moment
                    is_heard = scheduler = None
                yield _part(note, member.name, is_heard, scheduler)

    def _is_replaced(self, name: str) -> bool:
        """Return whether a process has been silent since this one, or another, has appeared."""
        living, notes = self.living(), self._in_store
        newest = max((notes.appeared[each] for each in living), default=0)
        if name == self.leader and not living:
            return False
        return name not in living and notes.changed[name] <= newest

    def _own_note(self) -> ProcessNote:
        cluster = self._cluster
        return ProcessNote(
            role=cluster.role, url=self.url, term=cluster.store.term, reaches_scheduler=cluster.reaches_scheduler
        )

    async def _watch_store(self) -> None:
        cluster = self._cluster
        while True:
            notes = self._in_store.by_name
            workers = {member.name for member in (*cluster.heartbeats.members.values(), *cluster.heartbeats.gone)}
            changes: dict[str, ProcessNote | None] = {}
            if cluster.role == "coordinator":
                for name in notes.keys() - workers - {self._name}:
                    is_needless = notes[name].role == "worker" or self._is_replaced(name)
                    if is_needless and self._in_store.hears(name) is False:
                        changes[name] = None
            if self.coordinators() or self._name not in notes or notes[self._name].url != self.url:
                changes[self._name] = self._own_note()
            with suppress(StateError):  # the lease reports an outage, and a standby may come before there is a board
                self._in_store.update(await cluster.store.call(self._exchange, changes))
            await asyncio.sleep(NOTE_SECONDS)

    def _exchange(self, changes: Mapping[str, ProcessNote | None]) -> dict[str, str]:
        store, graph = self._cluster.store.unchecked, self._cluster.name
        with impatiently(), store.transaction(alone=False) if changes else store.reading() as db:
            for name, note in changes.items():
                write_note(db, graph, name, note)
            return read_notes(db, graph)

    async def _watch_scheduler(self) -> None:
        cluster = self._cluster
        while True:
            if self.coordinators():
                with suppress(UnreachableError):
                    note = self._own_note().model_dump_json()
                    self._at_scheduler.update(await cluster.workers.exchange_notes(cluster.name, self._name, note))
            await asyncio.sleep(NOTE_SECONDS)


def _part(note: ProcessNote, name: str, store: bool | None, scheduler: bool | None) -> PartStatus:
    return PartStatus(role=note.role, name=name, url=note.url, reaches_store=store, reaches_scheduler=scheduler)
