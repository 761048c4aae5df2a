"""The tables of a run in another process: `run["name"]` of an attached run returns a `RemoteNode`.

The rows stay in the run's process. The node inherits `table`, `plot` and `to_pandas` from `Tabular`, and these fetch
what they show through a `RemoteRows`, which sends the HTTP requests on the client's background loop.

The calls block their thread. On the thread of an event loop, such as a notebook's, a table or chart therefore waits
only briefly, and then says that the process does not answer.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from concurrent.futures import wait
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode
from weakref import ref

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.errors import NotHereError, RemoteError, UnreachableError
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import instant
from streamweave_lab.http.client.client import BusyError, HttpClient, RefusedRequest
from streamweave_lab.http.client.polling import SILENT_SECONDS, StatusPoller
from streamweave_lab.operators.contents.tabular import ATTACH_AGAIN, NodeOrigin, Tabular
from streamweave_lab.status.diagnosis.trouble import trouble_of

LOOP_SECONDS = 0.5
"""The longest time for which the thread of an event loop, such as a notebook's, waits to show a table or a chart."""
READ_SECONDS = 120.0
"""The longest time for reading rows, as long as the process still answers the polls for its Status."""
_CHECK_SECONDS = 0.1
"""How often a waiting thread checks whether to give up."""


class _NoAttributeError(NotHereError, AttributeError):
    """A RemoteNode lacks this attribute. It is also a NotHereError, which programs catch around `run["out"].items`."""

    def __init__(self, run: str, node: RemoteNode, name: str) -> None:
        super().__init__(run, node.name)
        self.args = (f"{node!r} is in another process, so it has no {name!r} here; use to_pandas(), table() or plot()",)


class RemoteNode(Tabular):
    """A node of an attached run. It has only `table`, `plot` and `to_pandas`; Polars and DuckDB can read it."""

    def __init__(self, run: Any, rows: RemoteRows) -> None:
        self.name = rows.name
        self.kind = rows.kind
        self._run = run  # keeps the run attached: it stops polling once nothing refers to it
        # Gives the warning that a table shows if the run has lost items.
        trouble = trouble_of(run, lambda run: run._poller.last.losses)
        # Tabular finds the rows through this. The server has hidden sensitive values already, so `redact` and
        # `secrets` hide nothing more. `copied` says that this object is not the running node itself.
        self._table_origin = NodeOrigin(
            ref(run), redact=show_item, secrets=Secrets(), copied=True, trouble=trouble, columns=(), remote=rows
        )

    def __repr__(self) -> str:
        return f"{self.kind}({self.name!r})"

    if not TYPE_CHECKING:  # hidden from type checkers, which would otherwise accept any attribute

        def __getattr__(self, name: str) -> Any:
            if name.startswith("_") or hasattr(Tabular, name):
                return object.__getattribute__(self, name)  # raises the ordinary AttributeError
            raise _NoAttributeError(self._run.name, self, name)


class RemoteRows:
    """Asks the process of a run about the rows of one node. It may be used from any thread but that of `loop`."""

    def __init__(self, name: str, http: HttpClient, poller: StatusPoller, loop: asyncio.AbstractEventLoop) -> None:
        """Raises: KeyError if the run has no such node."""
        self.name = name
        self.kind = poller.last.node(name).kind
        self.is_history = self.kind == "Collect"
        """Whether the node is a Collect, whose rows are items in the order of arrival. `check` corrects this guess."""
        self._http = http
        self._poller = poller
        """Keeps the run's latest Status in `last`. It is `settled` once the run has ended, `closed` once detached.

        Its `why_stale` is None while the process answers, and else a sentence that says why it does not.
        """
        self._loop = loop
        self._started_at = poller.last.started_at
        """The first start time that was seen. Another one means that the process has been restarted."""
        self._was_running_at_first = not poller.settled
        self._is_known_to_have_table = False
        self._has_timed_out = False
        """Whether the last wait was given up. Then an event loop does not wait again until a request has returned."""

    def check(self) -> None:
        """Make sure that the node has a table, if the process answers. Raises: NotHereError; RemoteError."""
        if not self._is_known_to_have_table:
            with suppress(UnreachableError):  # the table reports that when it is shown
                self.is_history = bool(self.ask("/table/check", {})["history"])
                self._is_known_to_have_table = True

    def misfit(self, arguments: Mapping[str, Any]) -> str:
        """Return why the arguments of a table or chart do not fit the rows; "" if they fit, or nothing answers."""
        with suppress(UnreachableError):  # the table or chart reports that, and any misfit, when it is shown
            return str(self.ask("/table/check", arguments)["problem"])
        return ""

    def columns(self) -> dict[Any, list[Any]]:
        """Return all values, by column. Raises: RemoteError; ValueError if they are too many."""
        from streamweave_lab.tables_and_charts.remote.values import decoded

        return decoded(self.ask("/table/values", {}, patient=True))

    def noted(self, note: str) -> str:
        """Return the note under a table or chart, preceded by a sentence if the run has ended or restarted."""
        started_at = self._poller.last.started_at
        self._started_at = self._started_at or started_at
        if self._was_running_at_first and self._poller.settled:
            return f"These are the last rows of this run. {ATTACH_AGAIN} {note}".strip()
        if started_at is None or started_at == self._started_at:
            return note
        return f"The run was started again at {instant(started_at)}. {note}".strip()

    def ask(self, path: str, query: Mapping[str, Any], *, patient: bool = False) -> Any:
        """Return the answer of an endpoint. The thread of an event loop waits only briefly.

        With `patient` it waits as long as other threads, and the request is sent even if the last poll has failed.

        Raises: RemoteError; NotHereError if the node has no table.
        """
        poller = self._poller
        waits_briefly = not patient and asyncio._get_running_loop() is not None
        timeout_message = f"the process at {self._http.url} does not answer in time"
        why_stale = poller.why_stale
        if why_stale and poller.closed:
            raise UnreachableError(f"run {poller.last.graph!r} has been detached")
        if why_stale and not patient:
            raise UnreachableError(why_stale)
        if waits_briefly and self._has_timed_out:  # so that a cell with several tables waits only once
            raise UnreachableError(timeout_message)
        began = SYSTEM_CLOCK.now()
        future = asyncio.run_coroutine_threadsafe(self._get(path, query), self._loop)
        try:
            while not wait([future], _CHECK_SECONDS).done:
                waited = SYSTEM_CLOCK.now() - began
                blocks_loop_too_long = waits_briefly and waited >= LOOP_SECONDS
                process_is_silent = poller.why_stale and waited >= SILENT_SECONDS
                if blocks_loop_too_long or process_is_silent:
                    self._has_timed_out = True
                    raise UnreachableError(poller.why_stale or timeout_message)
            self._has_timed_out = False
            return future.result()
        finally:
            future.cancel()

    async def _get(self, path: str, query: Mapping[str, Any]) -> Any:
        poller = self._poller
        parameters = {"node": self.name, "query": json.dumps(query, separators=(",", ":"))}
        try:
            if poller.why_stale:  # the process may be back, or another graph may run there now
                await poller.refresh()
            if poller.settled:  # polling has ended, so let the server refuse if a newer run has taken the address
                parameters["started_at"] = repr(poller.last.started_at)
            elif poller.last.state == "starting" and path != "/table/check":
                raise UnreachableError(f"run {poller.last.graph!r} is still starting")
            return await self._http.get(f"{path}?{urlencode(parameters, errors='replace')}", seconds=READ_SECONDS)
        except BusyError as error:
            raise UnreachableError(str(error)) from None
        except RefusedRequest as refused:
            raise self._error_for(refused) from None

    def _error_for(self, refused: RefusedRequest) -> Exception:
        """Return the exception for the server's error answer."""
        if refused.kind == "no-table":
            return NotHereError(self._poller.last.graph, self.name)
        if refused.kind == "too-large":
            return ValueError(str(refused))
        if refused.kind in ("ended", "silent"):  # "silent": the run did not answer its own server in time
            return UnreachableError(str(refused))
        if refused.kind == "not-found":  # the server lacks the endpoint
            return RemoteError(
                f"the process at {self._http.url} has an older release of streamweave_lab, which sends no tables; "
                f"upgrade it there, or see the items with await run.tap({self.name + '.*'!r})"
            )
        return RemoteError(str(refused))
