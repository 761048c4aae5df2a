"""Answer a request from the console's browser page when its result is there, without blocking the event loop.

A request has an id. Its answer is `{"answer": id, "stage": "done", ...}`, or has the stage "refused" and a "reason".
"""

from __future__ import annotations

from asyncio import AbstractEventLoop
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from typing import Any

from streamweave_lab.helpers.platforms.background import begin
from streamweave_lab.helpers.showing import show_error, show_text

Result = tuple[dict[str, Any], list[bytes]]
"""The content and the buffers of an answer."""


def answer_in_thread(
    request_id: str, work: Callable[[], Result], loop: AbstractEventLoop | None, send: Callable[..., None]
) -> None:
    """Do `work` in a new thread, then call `send` on `loop` with its result, or with its error as a refusal."""

    def answer() -> None:
        try:
            content, buffers = work()
        except Exception as error:
            content, buffers = {"stage": "refused", "reason": show_error(error)}, []
        _call_on(loop, send, {"answer": request_id, "stage": "done", **content}, buffers)

    begin(answer, "streamweave console")


def when_done(future: Future[Any], loop: AbstractEventLoop | None, answer: Callable[[Future[Any]], None]) -> None:
    """Call `answer` with the future: now if it is done, and otherwise through `_call_on` when it is."""
    if future.done():
        answer(future)
    else:
        future.add_done_callback(partial(_call_on, loop, answer))


def reason_of(error: Exception) -> str:
    """Return the short text that a panel shows instead of an answer."""
    return show_text(error, 300) or show_error(error)


def _call_on(loop: AbstractEventLoop | None, function: Callable[..., None], *arguments: Any) -> None:
    """Call `function` on `loop`; if no loop runs, call it in this thread."""
    if loop is not None and loop.is_running():
        loop.call_soon_threadsafe(function, *arguments)
    else:
        function(*arguments)
