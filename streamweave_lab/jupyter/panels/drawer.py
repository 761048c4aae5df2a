"""Serve the drawers of a console: the latest items of a port, and the refusals, splits and settings of a node."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any

from streamweave_lab.clock import SYSTEM_CLOCK, Clock
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.questions.peek import LONGEST_TEXT, Peek, Peeked
from streamweave_lab.engine.questions.routing import insight_into
from streamweave_lab.engine.questions.settings import SettingsQuestion
from streamweave_lab.engine.readings.read_splits import read_splits
from streamweave_lab.jupyter.panels.answering import reason_of, when_done
from streamweave_lab.status.lag import lag_order
from streamweave_lab.status.shards.splits import splits_of

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Callable
    from concurrent.futures import Future

    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.engine.questions.settings import NodeSettings
    from streamweave_lab.status.document import RefusalStatus, SplitsStatus
    from streamweave_lab.status.outside import SplitLag

LEASE_SECONDS = 15.0
"""A drawer whose page has vanished counts as open for this long. Open drawers report every 5 s."""
_RETRY_SECONDS = 2.0
"""The wait after a question that failed, such as one that was over a server's rate limit."""
_LAGS_SECONDS = 1.0
"""The lags of all splits may be a thousand rows, so they are sent less often than frames."""


@dataclass
class _View:
    """One open drawer, and what it has been told."""

    turn: int
    """The page counts its wishes, so that it can ignore news for an earlier one."""
    peek: Peek
    refusers: list[str]
    source: str
    """The source whose splits it shows; empty if it shows none."""
    until: float = 0.0
    asking: Future[Peeked] | None = None
    retry_at: float = 0.0
    told: dict[tuple[str, str, str], RefusalStatus] = field(default_factory=dict)
    told_splits: dict[str, Any] | None = None
    told_lags: tuple[SplitLag, ...] = ()
    lags_at: float = 0.0


class DrawerService:
    """Has no timer or task of its own: it works only when a frame is made while a drawer is open."""

    verbs = frozenset({"drawer", "drawer-settings"})

    def __init__(
        self,
        run: Run,
        loop: AbstractEventLoop | None,
        send: Callable[[dict[str, Any]], None],
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        self._run: Run | None = run
        self._loop, self._send, self._clock = loop, send, clock
        self._insight = insight_into(run)
        self._views: dict[str, _View] = {}
        self._last_refusals: dict[str, tuple[RefusalStatus, ...]] = {}
        self._last_splits: dict[str, SplitsStatus] = {}
        self._settings: dict[str, NodeSettings] = {}

    def handle(self, message: dict[str, Any]) -> None:
        """Note what a drawer shows from now on, or answer with the settings of a node."""
        if message["do"] == "drawer-settings":
            self._ask_settings(message["id"], str(message.get("node")))
            return
        name, turn = str(message["view"]), int(message["turn"])
        peek = Peek(name, str(message.get("port", "")), str(message.get("text", ""))[:LONGEST_TEXT])
        view = self._views.get(name)
        if view is None or view.turn < turn:
            if not peek.port:
                self._close(name)
            refusers, source = list(map(str, message.get("refusers", ()))), str(message.get("splits", ""))
            view = self._views[name] = _View(turn, peek, refusers, source)
        view.until = self._clock.now() + LEASE_SECONDS
        self._send({"answer": message["id"], "stage": "done", "news": self._news_for(view)})
        if self._run is None or not (view.peek.port or view.refusers or view.source):
            del self._views[name]

    def news(self) -> dict[str, Any]:
        """Return what is new for each open drawer; nothing if nothing is."""
        for name in [name for name, view in self._views.items() if view.until < self._clock.now()]:
            self._close(name)
        found = {name: news for name, view in self._views.items() if (news := self._news_for(view))}
        return {"drawer": found} if found else {}

    def end(self) -> None:
        """Keep the refusals, splits and settings of the ended run, and let go of it."""
        if self._run is None:
            return
        status = self._run.status()
        nodes, self._last_splits = status.nodes, splits_of(status)
        self._last_refusals = {node.name: node.refusals for node in nodes}
        if self._insight is not None and hasattr(self._run, "graph"):
            for node in nodes:
                with suppress(Exception):  # the drawer then says that they are not known
                    self._settings[node.name] = self._insight.ask(SettingsQuestion(node.name)).result(0)
        if last := self.news():
            self._send(last)
        self._views.clear()
        self._run = self._insight = None

    def _close(self, name: str) -> None:
        view = self._views.pop(name, None)
        if view is not None and view.peek.port and self._insight is not None:
            self._insight.ask(Peek(name, ""))

    def _news_for(self, view: _View) -> dict[str, Any]:
        news = self._items(view)
        if refusals := [change for node in view.refusers for change in self._changed_refusals(view, node)]:
            news["refusals"] = refusals
        if view.source and (splits := self._splits().get(view.source)):
            news |= self._changed_splits(view, splits)
        return news and {"turn": view.turn, **news}

    def _changed_splits(self, view: _View, splits: SplitsStatus) -> dict[str, Any]:
        news: dict[str, Any] = {}
        if (message := _splits_message(splits)) != view.told_splits:
            view.told_splits = news["splits"] = message
        lags, now = splits.lags if len(splits.lags) > len(splits.listed) else (), self._clock.now()
        if lags != view.told_lags and (now >= view.lags_at or not lags):
            view.told_lags, view.lags_at = lags, now + _LAGS_SECONDS
            news["lags"] = [(each.name, each.items, each.seconds) for each in sorted(lags, key=lag_order)]
        return news

    def _items(self, view: _View) -> dict[str, Any]:
        """Return the answer to the last question, and ask again. A run on this loop answers at once."""
        if self._insight is None or not view.peek.port or self._clock.now() < view.retry_at:
            return {}
        asked = view.asking or self._insight.ask(view.peek)
        if not asked.done():
            view.asking = asked
            return {}
        was_slow, view.asking = view.asking is not None, None
        try:
            peeked = asked.result()
        except Exception as error:
            view.retry_at = self._clock.now() + _RETRY_SECONDS
            return {"problem": reason_of(error)}
        if was_slow:
            view.asking = self._insight.ask(view.peek)
        had_problem, view.retry_at = view.retry_at > 0, 0.0
        items = [(item.text, item.time) for item in peeked.items]
        return vars(peeked) | {"items": items} if peeked.passed or had_problem else {}

    def _changed_refusals(self, view: _View, node: str) -> list[dict[str, Any]]:
        """Return the fields that have changed in each kind of error, so that a traceback is sent only once."""
        changes = []
        for now in self._refusals(node):
            before = view.told.get(key := (node, now.kind, now.place))
            if now != before:
                view.told[key] = now
                new = {name for name, value in now if before is None or value != getattr(before, name)}
                changes.append({"node": node, **now.model_dump(include=new | {"kind", "place"})})
        return changes

    def _refusals(self, node: str) -> tuple[RefusalStatus, ...]:
        if self._run is None:
            return self._last_refusals.get(node, ())
        if isinstance(self._run, LocalRun):  # a whole Status would take too long
            state = self._run.execution.core.by_name.get(node)
            return () if state is None else self._run.execution.events.examples.status(node, state.error_kinds)
        return next((each.refusals for each in self._run.status().nodes if each.name == node), ())

    def _splits(self) -> dict[str, SplitsStatus]:
        if self._run is None:
            return self._last_splits
        return read_splits(self._run.execution) if isinstance(self._run, LocalRun) else splits_of(self._run.status())

    def _with_format(self, node: str, settings: NodeSettings) -> NodeSettings:
        """Add how a source reads its files, which may not have been given to it."""
        found = None if self._run is None else self._run.status().node(node).detected_format
        shown = {f"{name}, as read": repr(value) for name, value in (found or {}).items()}
        return replace(settings, arguments=settings.arguments | shown)

    def _ask_settings(self, request: str, node: str) -> None:
        def answer(asked: Future[NodeSettings] | None) -> None:
            reason = "the run has ended"
            if asked is not None:
                try:
                    self._settings[node] = self._with_format(node, asked.result())
                except Exception as error:
                    reason = reason_of(error)
            if node in self._settings:
                self._send({"answer": request, "stage": "done", "settings": asdict(self._settings[node])})
            else:
                self._send({"answer": request, "stage": "refused", "reason": reason})

        if self._insight is None:
            answer(None)
        else:
            when_done(self._insight.ask(SettingsQuestion(node)), self._loop, answer)


def _splits_message(splits: SplitsStatus) -> dict[str, Any]:
    listed = [each.model_dump() | {"holds": each == splits.holder} for each in splits.listed]
    return {"counts": splits.counts, "listed": listed}
