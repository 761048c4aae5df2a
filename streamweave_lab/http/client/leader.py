"""Find the process that leads a run, if the run has several coordinators.

One coordinator leads a run on a cluster, and *standbys* wait to take over. The Status of each names the addresses of
all. One address may also stand for several of them, as that of a load balancer does. A standby closes the connection
after each answer, so asking such an address again reaches the leader sooner or later.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

from streamweave_lab.errors import RemoteError
from streamweave_lab.helpers.actor import SIGNAL_BY_ACTOR
from streamweave_lab.http.client import decoding
from streamweave_lab.http.client.client import (
    ANSWER_SECONDS,
    BusyError,
    HttpClient,
    LostError,
    RefusedRequest,
    StandbyError,
    address,
)
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED, failure_of
from streamweave_lab.status.shards.parts import is_of_standby

SEARCH_SECONDS = 2.0
"""How long to look for a leader before the Status of another coordinator will do."""
HEAD_START_SECONDS = 0.2
"""How long the last leader has to answer before the others are asked too."""
AGAIN_SECONDS = 0.2
"""The pause between two requests of a search. A new leader that only finishes a drain is gone after a second."""


class RunClient(HttpClient):
    """An HttpClient whose `url` follows the leader of the run."""

    has_standby = False
    """Whether a Status has named a second coordinator."""
    _urls: frozenset[str] = frozenset()
    """The addresses that the coordinators had when a Status last named several."""
    _last_end: Status | None = None
    """The last Status of a leader that has left the run to another. It is the run's end if no other is there."""

    async def get(self, path: str, wait: float = 0.0, seconds: float = ANSWER_SECONDS) -> Any:
        """Do what `HttpClient.get` does. If a standby refuses, ask the leader."""
        with suppress(StandbyError):
            return await super().get(path, wait=wait, seconds=seconds)
        await self.status(before=None)
        return await super().get(path, wait=wait, seconds=seconds)

    async def status(self, before: Status | None) -> Status:
        """Return the Status of the leader, and send later requests there. `before` is the caller's last Status.

        If no leader is found, the Status may be that of a coordinator without its store. It is that of a standby only
        for a caller who has seen no other.

        Raises: StandbyError while only a standby answers; what `get` raises.
        """
        if not self.has_standby:
            status = await self._status_at(self.url, before)
            if _surely_leads(status) or not self.has_standby:
                return status
        answers = await self._search(before)
        if not answers and self._last_end is not None:
            return self._last_end
        self.url, status = max(answers, key=lambda answer: _rank(answer[1]))
        if not _will_do(status, before):
            raise StandbyError(f"no coordinator answers, and the standby at {self.url} has not taken over", sent=False)
        self._last_end = None
        return status

    async def _search(self, before: Status | None) -> list[tuple[str, Status]]:
        """Ask all addresses until one leads or the time is up. Return the answers, the newest first.

        Raises: the error of the present address, if there is neither an answer nor a `_last_end`.
        """
        answers: list[tuple[str, Status]] = []
        errors: dict[str, Exception] = {}

        async def ask_until_it_leads(url: str) -> None:
            await asyncio.sleep(0 if url == self.url else HEAD_START_SECONDS)
            while True:
                try:
                    status = await self._status_at(url, before)
                except (RemoteError, RefusedRequest) as error:
                    errors[url] = error
                    await asyncio.sleep(error.seconds if isinstance(error, BusyError) else AGAIN_SECONDS)
                    continue
                if _has_left_the_run(status):
                    self._last_end = status
                else:
                    answers.insert(0, (url, status))
                if _surely_leads(status):
                    return
                await asyncio.sleep(AGAIN_SECONDS)

        tasks = [asyncio.create_task(ask_until_it_leads(url)) for url in {self.url, self.given_url, *self._urls}]
        try:
            await asyncio.wait(tasks, timeout=SEARCH_SECONDS, return_when=asyncio.FIRST_COMPLETED)
            if not any(_will_do(status, before) for _, status in answers):  # the leader may only be slow
                await asyncio.wait(tasks, timeout=2 * SEARCH_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
        if not answers and self._last_end is None:
            raise errors.get(self.url) or LostError(f"the process at {self.url} does not answer in time", sent=False)
        return answers

    async def _status_at(self, url: str, before: Status | None) -> Status:
        """Return the Status of one address, and learn the other addresses from it."""
        status = decoding.status(await self._request("GET", url, "/status", 0.0, ANSWER_SECONDS), url, before)
        if self.has_standby and status.graph != self._graph:
            raise LostError(f"another graph runs at {url} now, {status.graph!r}: attach to it again", sent=False)
        parts = status.cluster.parts if status.cluster else ()
        urls = [part.url for part in parts if part.role in ("coordinator", "standby")]
        if len(urls) > 1 or is_of_standby(status):
            self.has_standby = True
            self._graph: str = status.graph
            kept = self._urls if None in urls else ()  # a restarted process names its address only after a moment
            self._urls = frozenset((*kept, *filter(None, map(self._trusted_address, urls))))
        return status

    def _trusted_address(self, url: str | None) -> str | None:
        """Return an address that may get the token; None if it is malformed, or has another scheme than the user's."""
        with suppress(ValueError):
            if url and url.startswith(self.given_url.partition("//")[0] + "//"):
                return address(url)
        return None


def _surely_leads(status: Status) -> bool:
    """Return whether a Status is the leader's. A process without its store may have been deposed unawares."""
    if status.cluster is None:
        return True
    lacks_store = "lost_store" in status.causes or any(each.reaches_store is False for each in status.cluster.parts[:1])
    return not (is_of_standby(status) or _has_left_the_run(status) or lacks_store)


def _has_left_the_run(status: Status) -> bool:
    """Return whether a coordinator has ended, but perhaps not its run: it was deposed, or suspended by a signal."""
    if status.state not in ENDED or is_of_standby(status):
        return False
    if status.state == "failed" and (failure := failure_of(status)):
        return failure.code == "store_lost"
    return any(event.event == "run.suspending" and event.by in SIGNAL_BY_ACTOR for event in status.events)


def _will_do(status: Status, before: Status | None) -> bool:
    """Return whether a Status may follow `before`. That of a standby has no figures, so it replaces no leader's."""
    return not is_of_standby(status) or before is None or is_of_standby(before)


def _rank(status: Status) -> tuple[bool, bool, int]:
    return _surely_leads(status), not is_of_standby(status), status.cluster.term if status.cluster else 0
