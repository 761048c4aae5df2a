"""Find out why a statement gets no answer, by asking PostgreSQL on a second, short-lived connection.

The statement may wait for the lock of a client that is frozen or cut off. The server ends such a transaction by itself
only between statements, so a look ends those that are stuck in the middle of one. Or the statement's backend, which is
its process on the server, is gone. TCP does not show that if a pooler or a frozen server keeps the connection open.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from math import inf
from typing import Any

import psycopg

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import in_thread

SILENT_SECONDS = 10.0
"""For so long a client that says nothing keeps its transaction, its locks and its lease."""
_SECONDS_BETWEEN_LOOKS = 2.0

SERVER_START = "extract(epoch FROM pg_postmaster_start_time())::text"
"""Differs after a restart or a failover."""
MARK_AS_OURS = "pg_advisory_xact_lock_shared(hashtext('streamweave_lab'), 0)"
"""A lock that excludes nobody. It shows which transactions a look may end, whatever their application's name is."""

# Earlier releases set no mark, so the default name counts too. The server's timeout also misses a transaction that is
# idle after a pipeline, as `executemany` sends it. That has an id, unlike the lease of an earlier release.
_END_STUCK = """SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE usename = session_user AND wait_event IN ('ClientRead', 'ClientWrite')
    AND (state = 'active' OR backend_xid IS NOT NULL)
    AND state_change < clock_timestamp() - %s * interval '1 second'
    AND pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_locks WHERE NOT granted)
    AND (application_name = 'streamweave_lab' OR pid IN (
        SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND classid = hashtext('streamweave_lab')::oid))"""
_WORKING = f"""SELECT pid, {SERVER_START}, wait_event = 'advisory' FROM pg_stat_activity
    WHERE (state = 'idle' AND state_change < clock_timestamp() - %s * interval '1 second') IS NOT TRUE"""  # noqa: S608 - a constant


@dataclass
class Lookout:
    """Looks at one server for all connections of this process, and only while one of them waits."""

    connect: Callable[[], psycopg.Connection[Any]]
    _asked_at: float = -inf
    _seen: tuple[float, tuple[Any, ...]] = (-inf, ())
    """When the last successful look sent its query, and its rows of _WORKING."""

    def look_soon(self) -> None:
        """Begin a look in a thread, unless one has just begun. A look that fails has seen nothing."""
        if SYSTEM_CLOCK.now() >= self._asked_at + _SECONDS_BETWEEN_LOOKS:
            self._asked_at = SYSTEM_CLOCK.now()
            in_thread(self._look, "looking at PostgreSQL")

    def expects_answer(self, backend: tuple[int, str] | None, since: float) -> bool:
        """Return whether a statement should go on waiting, judged by a look from after `since`.

        A transaction with a known `backend` has work to lose, so it waits unless that is seen to be gone. Without
        one the statement is a BEGIN, which has no reason to be slow unless it waits for an advisory lock.
        """
        seen_at, rows = self._seen
        if backend is None:
            return seen_at > since and any(waits_for_lock for _, _, waits_for_lock in rows)
        return seen_at <= since or any((pid, server_start) == backend for pid, server_start, _ in rows)

    def _look(self) -> None:
        with closing(self.connect()) as connection:
            self._seen = SYSTEM_CLOCK.now(), tuple(connection.execute(_WORKING, (SILENT_SECONDS,)))
            connection.execute(_END_STUCK, (SILENT_SECONDS,))
