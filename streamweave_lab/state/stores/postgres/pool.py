"""A few connections to PostgreSQL that many threads share."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from copy import copy
from math import inf
from threading import Condition, Semaphore, get_ident

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import StateError
from streamweave_lab.state.outages import ON_ANSWER
from streamweave_lab.state.stores.postgres.session import Session, Statements

_REFUSED_SECONDS = 5.0
"""For so long after the server has refused one more connection, the threads share those that there are."""
_SPARE_SECONDS = 10.0
"""A connection that was not needed for so long is closed, because another process may lack one."""


class SessionPool(Session):
    """Gives each transaction one of at most `size` connections, of which writers always leave one for readers.

    The connections are not `patient`: a thread that waits for a lock gives its connection up after a second, and its
    caller must try again.
    """

    def __init__(self, session: Session, size: int) -> None:
        super().__init__(session._url, session.greetings, patient=False)
        self._all: list[Session] = [copy(self) for _ in range(size)]
        self._free = dict.fromkeys(self._all, -inf)
        """With the time of their last use."""
        self._changed, self._writers = Condition(), Semaphore(size - 1)
        self._queued: dict[int, Callable[[], None]] = {}
        """By thread that waits to write: what to call when another has written."""
        self._refused_at = -inf

    @contextmanager
    def reading(self) -> Iterator[Statements]:
        """See `Session`."""
        with self._lent(Session.reading) as db:
            yield db

    @contextmanager
    def writing(self, done: str = "written", first: str = "NULL") -> Iterator[Statements]:
        """See `Session`."""
        with self._writers_turn():
            with self._lent(lambda session: session.writing(done, first)) as db:
                yield db
            for tell in self._queued.copy().values():
                tell()

    def close(self) -> None:
        """Close all connections, each when its transaction has ended."""
        for session in self._all:
            session.close()

    @contextmanager
    def _writers_turn(self) -> Iterator[None]:
        self._queued[get_ident()] = ON_ANSWER.get()
        with self._writers:
            del self._queued[get_ident()]
            yield

    @contextmanager
    def _lent(self, begin: Callable[[Session], AbstractContextManager[Statements]]) -> Iterator[Statements]:
        while True:
            with ExitStack() as stack:
                session = self._take()
                stack.callback(self._give_back, session)
                try:
                    db = stack.enter_context(begin(session))
                except StateError:
                    if session.is_connected or not self._has_connection():
                        raise
                    self._refused_at = SYSTEM_CLOCK.now()
                else:
                    yield db
                    return

    def _has_connection(self) -> bool:
        return any(session.is_connected for session in self._all)

    def _take(self) -> Session:
        with self._changed:
            while (session := self._best()) is None:
                self._changed.wait(_REFUSED_SECONDS)
            del self._free[session]
            return session

    def _best(self) -> Session | None:
        """Return the free session that was used last, so that the others become spare."""
        may_connect = SYSTEM_CLOCK.now() > self._refused_at + _REFUSED_SECONDS or not self._has_connection()
        usable = [session for session in self._free if session.is_connected or may_connect]
        return max(usable, key=lambda session: (session.is_connected, self._free[session]), default=None)

    def _give_back(self, session: Session) -> None:
        with self._changed:
            self._free[session] = now = SYSTEM_CLOCK.now()
            for spare, used_at in self._free.items():
                if spare.is_connected and now > used_at + _SPARE_SECONDS:
                    spare.close()
            self._changed.notify_all()
