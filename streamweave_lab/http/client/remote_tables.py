"""The nodes of an attached run, as far as they have tables. Their rows are read in the run's process."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from concurrent.futures import wait
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode
from weakref import ref

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.errors import NotHereError, RemoteError, UnreachableError
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.http.client.client import BusyError, HttpClient, RefusedRequest
from streamweave_lab.http.client.polling import SILENT_SECONDS, StatusPoller
from streamweave_lab.operators.values.tabular import ATTACH_AGAIN, Origin, Tabular
from streamweave_lab.showing import instant
from streamweave_lab.status.diagnosis.trouble import trouble_of

LOOP_SECONDS = 0.5
"""The longest time for which the thread of an event loop, such as a notebook's, waits to show a table or a chart."""
READ_SECONDS = 120.0
"""The longest time for reading rows, as long as the process sends its Status."""
_CHECK_SECONDS = 0.1


class _NoAttributeError(NotHereError, AttributeError):
    """It is also a NotHereError, which programs catch around `run["out"].items`."""

    def __init__(self, run: str, node: RemoteNode, name: str) -> None:
        super().__init__(run, node.name)
        self.args = (f"{node!r} is in another process, so it has no {name!r} here; use to_pandas(), table() or plot()",)


class RemoteNode(Tabular):
    """A node of an attached run. It has only `table`, `plot` and `to_pandas`; Polars and DuckDB can read it."""

    def __init__(self, run: Any, rows: RemoteRows) -> None:
        self.name, self.kind = rows.name, rows.kind
        self._run = run  # a run that nobody keeps is detached
        trouble = trouble_of(run, lambda run: run._poller.last.losses)
        self._table_origin = Origin(ref(run), show_item, Secrets(), True, trouble, (), remote=rows)

    def __repr__(self) -> str:
        return f"{self.kind}({self.name!r})"

    if not TYPE_CHECKING:  # type checkers shall refuse these too

        def __getattr__(self, name: str) -> Any:
            if name.startswith("_") or hasattr(Tabular, name):
                return object.__getattribute__(self, name)
            raise _NoAttributeError(self._run.name, self, name)


class RemoteRows:
    """Asks the process of a run about the rows of one node. It may be used from any thread but that of `loop`."""

    def __init__(self, name: str, http: HttpClient, poller: StatusPoller, loop: asyncio.AbstractEventLoop) -> None:
        """Raises: KeyError if the run has no such node."""
        self.name, self.kind = name, poller.last.node(name).kind
        self.is_history = self.kind == "Collect"
        self._http, self._poller, self._loop = http, poller, loop
        self._started_at, self._has_followed = poller.last.started_at, not poller.settled
        self._is_checked = self._is_slow = False

    def check(self) -> None:
        """Make sure that the node has a table, if the process answers. Raises: NotHereError; RemoteError."""
        if not self._is_checked:
            with suppress(UnreachableError):  # its table will say so
                self.is_history, self._is_checked = bool(self.ask("/table/check", {})["history"]), True

    def misfit(self, arguments: Mapping[str, Any]) -> str:
        """See Remote."""
        with suppress(UnreachableError):  # the table or chart will say both
            return str(self.ask("/table/check", arguments)["problem"])
        return ""

    def columns(self) -> dict[Any, list[Any]]:
        """See Remote."""
        from streamweave_lab.tables.remote.values import decoded

        return decoded(self.ask("/table/values", {}, patient=True))

    def noted(self, note: str) -> str:
        """See Remote."""
        started_at = self._poller.last.started_at
        self._started_at = self._started_at or started_at
        if self._has_followed and self._poller.settled:
            return f"These are the last rows of this run. {ATTACH_AGAIN} {note}".strip()
        if started_at is None or started_at == self._started_at:
            return note
        return f"The run was started again at {instant(started_at)}. {note}".strip()

    def ask(self, path: str, query: Mapping[str, Any], *, patient: bool = False) -> Any:
        """See Remote."""
        poller, is_hurried = self._poller, not patient and _is_on_a_loop()
        silent = f"the process at {self._http.url} does not answer in time"
        if (lost := poller.lost) and (poller.closed or not patient):
            raise UnreachableError(f"run {poller.last.graph!r} has been detached" if poller.closed else lost)
        if is_hurried and self._is_slow:  # one cell waits only once
            raise UnreachableError(silent)
        began = SYSTEM_CLOCK.now()
        asked = asyncio.run_coroutine_threadsafe(self._get(path, query), self._loop)
        try:
            while not wait([asked], _CHECK_SECONDS).done:
                waited = SYSTEM_CLOCK.now() - began
                if (is_hurried and waited >= LOOP_SECONDS) or (poller.lost and waited >= SILENT_SECONDS):
                    self._is_slow = True
                    raise UnreachableError(poller.lost or silent)
            self._is_slow = False
            return asked.result()
        finally:
            asked.cancel()

    async def _get(self, path: str, query: Mapping[str, Any]) -> Any:
        poller = self._poller
        asked = {"node": self.name, "query": json.dumps(query, separators=(",", ":"))}
        try:
            if poller.lost:  # it may be back, or another graph may run there now
                await poller.refresh()
            if poller.settled:  # nobody would notice that a newer run has taken the address
                asked["started_at"] = repr(poller.last.started_at)
            elif poller.last.state == "starting" and path != "/table/check":
                raise UnreachableError(f"run {poller.last.graph!r} is still starting")
            return await self._http.get(f"{path}?{urlencode(asked, errors='replace')}", seconds=READ_SECONDS)
        except BusyError as error:
            raise UnreachableError(str(error)) from None
        except RefusedRequest as refused:
            raise self._error(refused) from None

    def _error(self, refused: RefusedRequest) -> Exception:
        if refused.kind == "no-table":
            return NotHereError(self._poller.last.graph, self.name)
        if refused.kind == "too-large":
            return ValueError(str(refused))
        if refused.kind in ("ended", "silent"):
            return UnreachableError(str(refused))
        if refused.kind == "not-found":
            return RemoteError(
                f"the process at {self._http.url} has an older release of streamweave_lab, which sends no tables; "
                f"upgrade it there, or see the items with await run.tap({self.name + '.*'!r})"
            )
        return RemoteError(str(refused))


def _is_on_a_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
