"""What all changes of the configuration from a browser page have in common, in the tab Settings and on advice.

Each is made once, even if its request arrives twice, and the history says who asked for it and why.
"""

from __future__ import annotations

import asyncio
import getpass
import os
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any

from streamweave_lab.engine.verbs.muting import LONGEST_REASON
from streamweave_lab.helpers.actor import acting
from streamweave_lab.helpers.showing import LONGEST_ERROR, show_error, show_text


class PageChanges:
    """Makes the changes that pages ask for, each in a task on `loop`, and sends their answers."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None, send: Callable[..., None]) -> None:
        self._loop = loop
        """None once the run has ended."""
        self._send = send
        self._handled_ids: deque[str] = deque(maxlen=256)
        """The ids of the latest requests."""
        self._tasks: set[asyncio.Task[None]] = set()
        """Keeps the tasks alive while they run."""

    def begin(self, request_id: str, why: str, change: Callable[[], Awaitable[dict[str, Any]]]) -> None:
        """Call `change` in the name of the user, without waiting. It returns the answer, or raises to refuse."""
        if self._loop is None:
            self._send({"answer": request_id, "stage": "refused", "reason": "the run has ended"})
        elif request_id not in self._handled_ids:
            self._handled_ids.append(request_id)
            task = self._loop.create_task(self._answer(request_id, why.strip(), change))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    def end(self) -> None:
        """Refuse all further requests, because the run has ended."""
        self._loop = None

    async def _answer(self, request_id: str, why: str, change: Callable[[], Awaitable[dict[str, Any]]]) -> None:
        try:
            if len(why) > LONGEST_REASON:
                raise ValueError(f"the reason has {len(why)} characters; shorten it to {LONGEST_REASON}")
            with acting(kernel_user(), why):  # the history records who and why
                answer = await change()
        except Exception as error:
            answer = {"stage": "refused", "reason": show_text(error, LONGEST_ERROR) or show_error(error)}
        self._send({"answer": request_id, **answer})


def kernel_user() -> str:
    """Return the owner of the kernel. A kernel cannot know who sits at a page."""
    try:
        return f"{os.environ.get('JUPYTERHUB_USER') or getpass.getuser()} in the console"
    except (KeyError, OSError):  # in a container, a user may have no name
        return "the console"
