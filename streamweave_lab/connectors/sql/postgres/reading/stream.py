"""LogStream: a connection in PostgreSQL's replication protocol, for which psycopg has only the calls of libpq.

The server ends a stream whose client has been silent for `wal_sender_timeout`. So a thread of its own reports to the
server, also while the run is paused or its event loop is blocked.
"""

from __future__ import annotations

from contextlib import suppress
from selectors import EVENT_READ, DefaultSelector
from struct import Struct
from threading import Event, RLock, Thread

import psycopg
from psycopg.errors import error_from_result
from psycopg.pq import ExecStatus

from streamweave_lab.connectors.sql.postgres.reading.connection import apply_settings, connect
from streamweave_lab.connectors.sql.postgres.reading.copying import BYTES_PER_READ
from streamweave_lab.connectors.sql.postgres.reading.server import PostgresServer
from streamweave_lab.connectors.sql.statements import quote
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

SERVER_EPOCH = 946_684_800
"""The protocol counts microseconds from the year 2000, which began so many seconds after 1970."""
_REPORT = Struct("!cQQQq?")
"""The letter r; the LSNs that are received, durable and applied; the time; and whether an answer is wanted."""
_REPORT_EVERY = 0.5
"""Seconds."""


class LogStream:
    """Makes a slot, and receives its messages. A temporary slot lasts as long as this connection."""

    def __init__(self, server: PostgresServer) -> None:
        self.received = 0
        """The LSN up to which all messages were taken. The reader sets it."""
        self.is_started = False
        self._db = connect(server, replication="database")
        self._lock = RLock()
        self._has_closed = Event()

    def create_slot(self, slot: str, *, is_temporary: bool) -> tuple[int, str]:
        """Make a slot, which waits for the transactions under way. Return its LSN, and the name of its snapshot."""
        apply_settings(self._db)
        kind = "TEMPORARY LOGICAL" if is_temporary else "LOGICAL"
        command = f"CREATE_REPLICATION_SLOT {slot} {kind} pgoutput EXPORT_SNAPSHOT"
        ((_, lsn, snapshot, _),) = self._db.execute(command.encode())
        high, low = lsn.split("/")
        return int(high, 16) << 32 | int(low, 16), snapshot

    def start(self, slot: str, publication: str, lsn: int) -> None:
        """Ask for the transactions that commit at `lsn` or later."""
        self._db.execute("IDENTIFY_SYSTEM")  # any such command ends the transaction of an exported snapshot
        apply_settings(self._db)
        names = quote(publication).replace("'", "''")
        options = f"proto_version '1', publication_names '{names}'"
        command = f"START_REPLICATION SLOT {slot} LOGICAL {lsn >> 32:X}/{lsn & 0xFFFFFFFF:X} ({options})"
        result = self._db.pgconn.exec_(command.encode())
        if result.status != ExecStatus.COPY_BOTH:
            raise self._error_of(result)
        self.is_started = True
        Thread(target=self._keep_reporting, name=f"reporting on {slot}", daemon=True).start()

    def receive(self, limit: int, timeout: float) -> list[bytes]:
        """Return up to `limit` messages. If there is none, wait for one for `timeout` seconds at most."""
        if messages := self._take(limit):
            return messages
        with DefaultSelector() as selector:
            selector.register(self._db.pgconn.socket, EVENT_READ)
            selector.select(timeout)
        return self._take(limit)

    def report(self, durable: int = 0) -> None:
        """Tell the server that this client lives, and that it may forget its log before `durable`."""
        now = int((SYSTEM_CLOCK.wall() - SERVER_EPOCH) * 1e6)
        with self._lock:
            link = self._db.pgconn
            if durable:
                link.put_copy_data(_REPORT.pack(b"r", self.received, durable, durable, now, False))
            # A server does not shut down before all is durable, unless the last report leaves that LSN out.
            link.put_copy_data(_REPORT.pack(b"r", self.received, 0, 0, now, False))
            link.flush()

    def close(self) -> None:
        """End the connection and the thread."""
        self._has_closed.set()
        with self._lock:
            self._db.close()

    def _take(self, limit: int) -> list[bytes]:
        messages: list[bytes] = []
        link, room, has_looked = self._db.pgconn, BYTES_PER_READ, False
        with self._lock:
            while len(messages) < limit and room > 0:
                size, data = link.get_copy_data(1)  # 1: do not wait
                if size > 0:
                    messages.append(bytes(data))
                    room -= size
                    has_looked = False
                elif size < 0:
                    raise self._error_of(link.get_result())
                elif has_looked:
                    break
                else:
                    link.consume_input()
                    has_looked = True
        return messages

    def _keep_reporting(self) -> None:
        with suppress(psycopg.Error):  # the next `receive` fails too
            while not self._has_closed.wait(_REPORT_EVERY):
                self.report()

    @staticmethod
    def _error_of(result: psycopg.pq.abc.PGresult | None) -> psycopg.Error:
        error = None if result is None else error_from_result(result)
        return error if error and error.sqlstate else psycopg.OperationalError("the server has ended the stream")
