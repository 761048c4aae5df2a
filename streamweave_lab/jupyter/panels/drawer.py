"""Serve the console's *drawer*, the panel that opens when a user clicks a node, a port or an edge.

An open drawer subscribes to any of these: the latest items of a port (a *peek*), the *refusals* of some nodes (the
errors that items have caused, by kind), and the *splits* of a source (its files or partitions). It repeats the
subscription while it is open. It can also ask once for the arguments of a node.

The console calls `handle` with each request, `updates` before each refresh of its pages, and `end` when the run has
ended. Only what has changed is sent. All calls come on the kernel's event loop.
"""

from __future__ import annotations

from asyncio import AbstractEventLoop
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.protocol import Run
from streamweave_lab.engine.questions.peek import LONGEST_TEXT, Peek, Peeked, PeekedItem
from streamweave_lab.engine.questions.routing import insight_into
from streamweave_lab.engine.questions.settings import NodeSettings, SettingsQuestion
from streamweave_lab.engine.readings.read_splits import read_splits
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, Clock
from streamweave_lab.jupyter.panels.answering import reason_of, when_done
from streamweave_lab.status.document import RefusalStatus, SplitsStatus
from streamweave_lab.status.lag import lag_order
from streamweave_lab.status.outside import SplitLag
from streamweave_lab.status.shards.splits import splits_of

LEASE_SECONDS = 15.0
"""A drawer whose page has vanished counts as open for this long. Open drawers report every 5 s."""
_RETRY_SECONDS = 2.0
"""The wait after a question that failed, such as one that was over a server's rate limit."""
_RULES_SECONDS = 1.0
"""The least time between two readings of the rules of an Expect, each of which takes a whole Status."""
_LAGS_SECONDS = 1.0
"""The least time between two updates of the splits' lags (how far each is behind), which may be a thousand rows."""


@dataclass
class _View:
    """The subscription of one open drawer, and what it was last sent."""

    turn: int
    """The page numbers its subscriptions, so that it can ignore updates for an earlier one."""
    peek: Peek
    """The port whose items it shows, and a text to search for. The port is empty if it shows none."""
    refusing_nodes: list[str]
    """The nodes whose refusals it shows."""
    source: str
    """The source whose splits it shows; empty if it shows none."""
    checker: str
    """The node whose rules it shows; empty if it shows none."""
    until: float = 0.0
    """When the subscription expires."""
    pending_peek: Future[Peeked] | None = None
    """The peek that has not been answered yet."""
    retry_at: float = 0.0
    """When to peek again after a failure; 0 if the last peek succeeded."""
    sent_refusals: dict[tuple[str, str, str], RefusalStatus] = field(default_factory=dict)
    """By node, class of the error, and line of code."""
    sent_splits: dict[str, Any] | None = None
    sent_lags: tuple[SplitLag, ...] = ()
    next_lags_at: float = 0.0
    """When the lags may be sent again."""
    sent_rules: list[dict[str, Any]] | None = None
    next_rules_at: float = 0.0


class DrawerService:
    """Answers all drawers of one console. It has no timer or task, and does nothing while no drawer is open."""

    verbs = frozenset({"drawer", "drawer-settings"})
    """The values of "do" in the requests that the console passes to `handle`."""

    def __init__(
        self,
        run: Run,
        loop: AbstractEventLoop | None,
        send: Callable[[dict[str, Any]], None],
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        self._run: Run | None = run
        self._loop = loop
        self._send = send
        self._clock = clock
        self._insight = insight_into(run)
        """Passes questions to the run, wherever that is, and returns futures. None if the run cannot be asked."""
        self._views: dict[str, _View] = {}
        """The open drawers, by the name that each has given itself."""
        # These two also answer for the run when it has ended.
        self._status = run.status
        self._settings: dict[str, NodeSettings] = {}

    def handle(self, message: dict[str, Any]) -> None:
        """Note a drawer's subscription and send its first update, or answer with the settings of a node."""
        if message["do"] == "drawer-settings":
            self._ask_settings(message["id"], str(message.get("node")))
            return
        name, turn = str(message["view"]), int(message["turn"])
        peek = Peek(name, str(message.get("port", "")), str(message.get("text", ""))[:LONGEST_TEXT])
        view = self._views.get(name)
        if view is None or view.turn < turn:
            if not peek.port:  # stop an earlier peek; one with a port would replace it
                self._close(name)
            refusing_nodes, source = list(map(str, message.get("refusers", ()))), str(message.get("splits", ""))
            view = self._views[name] = _View(turn, peek, refusing_nodes, source, str(message.get("rules", "")))
        view.until = self._clock.now() + LEASE_SECONDS
        self._send({"answer": message["id"], "stage": "done", "news": self._updates_for(view)})
        if self._run is None or not (view.peek.port or view.refusing_nodes or view.source or view.checker):
            del self._views[name]  # no further updates can come

    def updates(self) -> dict[str, Any]:
        """Close expired drawers, and return what has changed for each open one; nothing if nothing has."""
        for name in [name for name, view in self._views.items() if view.until < self._clock.now()]:
            self._close(name)
        found = {name: updates for name, view in self._views.items() if (updates := self._updates_for(view))}
        return {"drawer": found} if found else {}

    def end(self) -> None:
        """Keep the refusals, splits and settings of the ended run, and let go of it."""
        if self._run is None:
            return
        status = self._run.status()
        self._status = lambda: status
        if self._insight is not None and hasattr(self._run, "graph"):
            for node in status.nodes:
                with suppress(Exception):  # the drawer then says that they are not known
                    self._settings[node.name] = self._insight.ask(SettingsQuestion(node.name)).result(timeout=0)
        for view in self._views.values():
            view.next_rules_at = 0.0  # the final counts must not wait
        if last := self.updates():
            self._send(last)
        self._views.clear()
        self._run = self._insight = None

    def _close(self, name: str) -> None:
        view = self._views.pop(name, None)
        if view is not None and view.peek.port and self._insight is not None:
            self._insight.ask(Peek(name, ""))  # a peek without a port stops the collecting of items

    def _updates_for(self, view: _View) -> dict[str, Any]:
        updates = self._new_items(view)
        if refusals := [change for node in view.refusing_nodes for change in self._changed_refusals(view, node)]:
            updates["refusals"] = refusals
        if view.source and (splits := self._splits().get(view.source)):
            updates |= self._changed_splits(view, splits)
        if view.checker and self._clock.now() >= view.next_rules_at:
            updates |= self._changed_rules(view)
        return {"turn": view.turn, **updates} if updates else {}

    def _changed_rules(self, view: _View) -> dict[str, Any]:
        view.next_rules_at = self._clock.now() + _RULES_SECONDS
        rules = [
            asdict(rule) | {"recent_share": (node.recent_shares or {}).get(rule.name)}
            for node in self._status().nodes
            if node.name == view.checker
            for rule in node.rules or ()
        ]
        before, view.sent_rules = view.sent_rules, rules
        return {} if rules == before else {"rules": rules}

    def _changed_splits(self, view: _View, splits: SplitsStatus) -> dict[str, Any]:
        updates: dict[str, Any] = {}
        if (message := _splits_message(splits)) != view.sent_splits:
            view.sent_splits = updates["splits"] = message
        now = self._clock.now()
        # The listed splits have their own lags. The full table is needed only if there are more splits than those.
        lags = splits.lags if len(splits.lags) > len(splits.listed) else ()
        if lags != view.sent_lags and (now >= view.next_lags_at or not lags):
            view.sent_lags = lags
            view.next_lags_at = now + _LAGS_SECONDS
            updates["lags"] = [(each.name, each.items, each.seconds) for each in sorted(lags, key=lag_order)]
        return updates

    def _new_items(self, view: _View) -> dict[str, Any]:
        """Return the items from the last peek, if it is answered. A run on this loop answers at once."""
        if self._insight is None or not view.peek.port or self._clock.now() < view.retry_at:
            return {}
        future = view.pending_peek or self._insight.ask(view.peek)
        if not future.done():
            view.pending_peek = future
            return {}
        was_slow = view.pending_peek is not None
        view.pending_peek = None
        try:
            peeked = future.result()
        except Exception as error:
            view.retry_at = self._clock.now() + _RETRY_SECONDS
            return {"problem": reason_of(error)}
        if was_slow:  # ask now, so that the answer is there for the next update
            view.pending_peek = self._insight.ask(view.peek)
        had_problem = view.retry_at > 0
        view.retry_at = 0.0
        if not peeked.passed and not had_problem:  # no item has passed the port, and there is no message to take back
            return {}
        return vars(peeked) | {"items": [*map(_item_message, peeked.items)]}

    def _changed_refusals(self, view: _View, node: str) -> list[dict[str, Any]]:
        """Return the fields that have changed in each kind of error, so that a traceback is sent only once."""
        changes = []
        for refusal in self._refusals(node):
            key = node, refusal.kind, refusal.place
            before = view.sent_refusals.get(key)
            if refusal != before:
                view.sent_refusals[key] = refusal
                # Iterating over a pydantic model gives its fields.
                changed = {name for name, value in refusal if before is None or value != getattr(before, name)}
                changes.append({"node": node, **refusal.model_dump(include=changed | {"kind", "place"})})
        return changes

    def _refusals(self, node: str) -> tuple[RefusalStatus, ...]:
        if isinstance(self._run, LocalRun):  # a whole Status would take too long
            runner = self._run.execution.core.by_name.get(node)
            return () if runner is None else self._run.execution.events.examples.status(node, runner.error_kinds)
        return next((each.refusals for each in self._status().nodes if each.name == node), ())

    def _splits(self) -> dict[str, SplitsStatus]:
        return read_splits(self._run.execution) if isinstance(self._run, LocalRun) else splits_of(self._status())

    def _with_format(self, node: str, settings: NodeSettings) -> NodeSettings:
        """Add the file format that a source has detected, such as its delimiter, to its arguments."""
        found = None if self._run is None else self._run.status().node(node).detected_format
        shown = {f"{name}, as read": repr(value) for name, value in (found or {}).items()}
        return replace(settings, arguments=settings.arguments | shown)

    def _ask_settings(self, request: str, node: str) -> None:
        """Answer with the arguments of a node, or with the last known ones if the run cannot be asked."""

        def answer(future: Future[NodeSettings] | None) -> None:
            reason = "the run has ended"
            if future is not None:
                try:
                    self._settings[node] = self._with_format(node, future.result())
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


def _item_message(item: PeekedItem) -> tuple[Any, ...]:
    usual = item.text, item.time, item.cells
    return usual if item.earlier is None else (*usual, item.earlier)


def _splits_message(splits: SplitsStatus) -> dict[str, Any]:
    """Return the splits for the page. "holds" marks the one that holds event time back."""
    listed = [each.model_dump() | {"holds": each == splits.holder} for each in splits.listed]
    return {"counts": splits.counts, "listed": listed}
