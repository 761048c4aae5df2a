"""Make one attempt of a Call, on the event loop or in a thread, and read from its error how long to stay away."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from inspect import isawaitable
from itertools import product
from typing import Any

from streamweave_lab.config.tuning import number_or_text
from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.helpers.durations import seconds_above_zero
from streamweave_lab.helpers.showing import error_chain
from streamweave_lab.operators.calls.call import Call
from streamweave_lab.operators.function_base import is_async


class Caller:
    """Calls the function of one node. Threads are used again, so a function can keep a session in each."""

    def __init__(self, node: Call[Any, Any]) -> None:
        self._node = node
        self._is_async = is_async(node._f)
        self.threads: list[OwnThread] = []
        self._idle: list[OwnThread] = []
        self.blocked: set[object] = set()
        """The tasks that wait for a thread."""

    async def attempt(self, items: list[Any]) -> list[Any]:
        """Call the function once, and return a result for each item."""
        node = self._node
        argument = node._argument(items)
        answer = node._logic(argument) if self._is_async else await self._in_thread(argument)
        if isawaitable(answer):  # also of a plain function, such as `lambda url: client.get(url)`
            answer = await answer
        return node._results(answer, len(items))

    async def _in_thread(self, argument: Any) -> Any:
        if not self._idle:
            self.threads.append(OwnThread(f"streamweave {self._node.name}"))
            self._idle.append(self.threads[-1])
        thread: Any = self._idle.pop()
        call = partial(copy_context().run, self._outcome, argument)
        self.blocked.add(task := asyncio.current_task())
        answer, error = await asyncio.get_running_loop().run_in_executor(thread, call)
        self.blocked.remove(task)
        self._idle.append(thread)
        if error is not None:
            raise error
        return answer

    def _outcome(self, argument: Any) -> tuple[Any, BaseException | None]:
        """Return the function's answer and error. A future cannot carry every error, such as StopIteration."""
        try:
            return self._node._logic(argument), None
        except BaseException as error:
            return None, error

    def close(self) -> None:
        """End each thread as soon as its call has returned."""
        for thread in self.threads:
            thread.release()


def wait_asked_by(error: BaseException) -> float:
    """Return the seconds of Retry-After in an error, or in one that has caused it; 0 if there are none."""
    from streamweave_lab.connector_base.http_rules import retry_after  # slow to import

    readers: tuple[Callable[[Any], Any], ...] = (
        lambda each: number_or_text(value) if isinstance(value := each.retry_after, str) else value,
        lambda each: retry_after(_titled(each.headers)),  # urllib and aiohttp
        lambda each: retry_after(_titled(each.response.headers)),  # requests, httpx and the clients built on them
        lambda each: retry_after(_titled(each.response["ResponseMetadata"]["HTTPHeaders"])),  # botocore
        lambda each: int(each.response["ResponseMetadata"]["HTTPHeaders"]["x-amz-retry-after"]) / 1000,
    )
    for cause, read in product(error_chain(error), readers):
        with suppress(Exception):  # the error may lack the attribute, or have anything in it
            return seconds_above_zero("", "", read(cause))
    return 0.0


def _titled(headers: Any) -> dict[str, str]:
    return {name.title(): str(value) for name, value in headers.items()}
