"""A few connections to PostgreSQL that many threads share, so that a worker process does not need one for each.

A PostgresSession is one connection, which is opened at its first use and offers transactions by `reading` and
`writing`. A SessionPool can be used in place of a PostgresSession, and runs each transaction on a free one. If the
server refuses a further connection, the threads make do with those that are open.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from copy import copy
from math import inf
from threading import Condition, Semaphore, get_ident

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.outages import ON_ANSWER
from streamweave_lab.state.stores.postgres.session import PostgresSession, Statements

_REFUSED_SECONDS = 5.0
"""For so long after the server has refused one more connection, the threads share those that there are."""
_SPARE_SECONDS = 10.0
"""A connection that was not needed for so long is closed, because another process may lack one."""


class SessionPool(PostgresSession):
    """Gives each transaction one of at most `size` connections, of which writers always leave one for readers.

    A thread that waits for a database lock gives its connection up after a second, and its caller must try again.
    """

    def __init__(self, session: PostgresSession, size: int) -> None:
        # Connect as `session` does. Without `patient`, a wait for a database lock ends after a second.
        super().__init__(session._url, session.on_connect, patient=False, password=session._password)
        self._sessions: list[PostgresSession] = [
            copy(self) for _ in range(size)
        ]  # a copy is a plain, unconnected PostgresSession
        self._free_since = dict.fromkeys(self._sessions, -inf)
        """The free sessions, each with the time of its last use; -inf for never."""
        self._freed = Condition()
        self._writer_slots = Semaphore(size - 1)
        self._queued: dict[int, Callable[[], None]] = {}
        """For each thread that waits to write, its callback for when another thread has written.

        From that the waiting thread learns that the server works, and does not report an outage.
        """
        self._refused_at = -inf
        """When the server last refused a further connection."""

    @contextmanager
    def reading(self) -> Iterator[Statements]:
        """Return a context in which everything is read as of one moment. Raises: StateError."""
        with self._transaction(PostgresSession.reading) as db:
            yield db

    @contextmanager
    def writing(self, action: str = "written", first_expression: str = "NULL") -> Iterator[Statements]:
        """Return a context in which everything is written, or nothing. The arguments are passed to the session."""
        with self._writer_slot():
            with self._transaction(lambda session: session.writing(action, first_expression)) as db:
                yield db
            for on_answer in self._queued.copy().values():
                on_answer()

    def close(self) -> None:
        """Close all connections, each when its transaction has ended."""
        for session in self._sessions:
            session.close()

    @contextmanager
    def _writer_slot(self) -> Iterator[None]:
        """Wait until this thread may write, and be in `_queued` meanwhile."""
        self._queued[get_ident()] = ON_ANSWER.get()  # the caller has put its callback into this context variable
        with self._writer_slots:
            del self._queued[get_ident()]
            yield

    @contextmanager
    def _transaction(
        self, begin: Callable[[PostgresSession], AbstractContextManager[Statements]]
    ) -> Iterator[Statements]:
        """Borrow a session, and `begin` a transaction on it. If it cannot connect while others can, try another."""
        while True:
            with ExitStack() as stack:
                session = self._take()
                stack.callback(self._give_back, session)
                was_connected = session.is_connected
                try:
                    db = stack.enter_context(begin(session))
                except StateError:
                    if was_connected or session.is_connected or not self._has_connection():
                        raise  # the transaction has failed, or the server is away and each further try is slow
                    self._refused_at = SYSTEM_CLOCK.now()
                else:
                    with db.raw.preparing():
                        yield db
                    return

    def _has_connection(self) -> bool:
        return any(session.is_connected for session in self._sessions)

    def _take(self) -> PostgresSession:
        """Wait for a free session, and borrow it."""
        with self._freed:
            while (session := self._choose_free()) is None:
                self._freed.wait(_REFUSED_SECONDS)  # after that time, a further connection may be tried again
            del self._free_since[session]
            return session

    def _choose_free(self) -> PostgresSession | None:
        """Return a free session, or None. Prefer the open one that was used last, so that the others become spare."""
        may_connect = SYSTEM_CLOCK.now() > self._refused_at + _REFUSED_SECONDS or not self._has_connection()
        usable = [session for session in self._free_since if session.is_connected or may_connect]
        return max(usable, key=lambda session: (session.is_connected, self._free_since[session]), default=None)

    def _give_back(self, session: PostgresSession) -> None:
        """Free a session, and close the connections that were not needed for long."""
        with self._freed:
            now = SYSTEM_CLOCK.now()
            self._free_since[session] = now
            for spare, used_at in self._free_since.items():
                if spare.is_connected and now > used_at + _SPARE_SECONDS:
                    spare.close()
            self._freed.notify_all()
