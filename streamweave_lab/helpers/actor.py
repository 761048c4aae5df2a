"""Record who has requested an action of a run, such as a reload or a drain, for its events and its history.

The author of a request is called its actor. A caller names it with `with acting("anna"):`, and the engine reads it
with `actor()`. It is kept in a context variable, so that it follows the request into tasks, and into other threads
and event loops that are given a copy of the context.
"""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass


@dataclass(frozen=True)
class Actor:
    """The author of a request, and their reason. It is stored with configuration versions and events."""

    who: str = "code"
    """Such as "button", "magic", "http", "signal SIGHUP", or a person's name; "code" if nothing else was said."""
    why: str = ""
    """The reason that the author gave, as free text."""
    request_id: str | None = None
    """The id of the request in the logs of the program that made it."""

    @property
    def named(self) -> bool:
        """Whether the request names its author, as it does inside an `acting` block."""
        return self is not NOBODY


NOBODY = Actor()
"""The author of what the run does by itself."""
ACTING: ContextVar[Actor] = ContextVar("streamweave_actor", default=NOBODY)


@contextmanager
def acting(who: str, why: str = "", request_id: str | None = None) -> Iterator[Actor]:
    """Record `who` as the author of every request made inside this block.

    with sw.acting("anna", why="the limit was too tight"):
        await run.configure(limit=3)
    """
    actor = Actor(who, why, request_id)
    token = ACTING.set(actor)
    try:
        yield actor
    finally:
        ACTING.reset(token)


def actor() -> Actor:
    """Return the author of the request that is being handled now; NOBODY outside any `acting` block."""
    return ACTING.get()


def signal_actor(number: signal.Signals) -> str:
    """Return the name under which a signal is the author of a request, such as "signal SIGTERM"."""
    return f"signal {number.name}"


SIGNAL_BY_ACTOR: dict[str | None, str] = {signal_actor(number): number.name for number in signal.Signals}
"""The name of the signal, such as "SIGTERM", for each author that is a signal."""


def clear_actor() -> None:
    """Attribute what follows in this context to the run itself.

    A task inherits the actor of the request that has created it. A long-lived task calls this, so that its later
    events do not name that author.
    """
    ACTING.set(NOBODY)
