"""The kernel's side of the console's advice: offer changes, make the one that is pressed, measure it, and undo it.

This is one of the console's services. Its `Board` has the rows. All pages get them when they change, and a new page
finds them in the `Feed`. Nothing changes in the run unless a page asks for it.
"""

from __future__ import annotations

import asyncio
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.verbs.muting import LONGEST_REASON
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter.panels.advice_board import Board, OfferRow
from streamweave_lab.jupyter.panels.changing import PageChanges
from streamweave_lab.status.advice.offer import is_in_force

if TYPE_CHECKING:
    from collections.abc import Callable

    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.engine.reports import Reloaded
    from streamweave_lab.jupyter.feed import Feed
    from streamweave_lab.status.document import Status

_LOOK_SECONDS = 1.0
_IN_FORCE_SECONDS = 0.2
_NODES_A_SECOND = 50
"""Advice needs a whole Status, whose cost grows with the graph. So a larger graph than this is read less often."""
_DONE = {"stage": "done"}


class Adviser:
    """Answers the buttons of the advice. It reads the run only while a page watches or a change is measured."""

    verbs = frozenset({"advice-apply", "advice-undo", "advice-dismiss"})

    def __init__(self, run: Run, loop: asyncio.AbstractEventLoop | None, send: Callable[..., None], feed: Feed) -> None:
        self._run: Run | None = run
        self._send = send
        self._feed = feed
        self._board = Board()
        self._changes = PageChanges(loop, send)
        self._next_look_at = -inf
        self._timer: asyncio.TimerHandle | None = None
        """The next look at a change that is being measured."""
        self._undoing: set[int] = set()
        """The numbers of the rows whose Undo is under way."""
        self._verifying: set[asyncio.Future[Reloaded]] = set()
        """Keeps the tasks of changes alive while the run verifies them."""
        feed.advice = []  # those of the run before are gone

    def handle(self, message: dict[str, Any]) -> None:
        """Begin to answer a request, without waiting."""
        request_id, run = str(message["id"]), self._run
        if run is None:
            self._send({"answer": request_id, "stage": "refused", "reason": "the run has ended"})
            return
        status = self._look(run)  # this withdraws offers that are stale
        row = self._board.row(message.get("row"))
        if row is None:
            self._send({"answer": request_id, "stage": "refused", "reason": "the run no longer gives this advice"})
        elif message["do"] == "advice-apply":
            apply = partial(self._apply, run, row, message.get("tuning"), status)
            self._changes.begin(request_id, _reason("advice", row), apply)
        elif message["do"] == "advice-undo":
            self._changes.begin(request_id, _reason("undo of advice", row), partial(self._undo, run, row, status))
        else:
            row.is_dismissed = True
            self._publish()
            self._send({"answer": request_id, **_DONE})

    def updates(self) -> dict[str, Any]:
        """Look for advice if it is time. Return nothing: rows are sent at once, also between two frames."""
        if self._run is not None and SYSTEM_CLOCK.now() >= self._next_look_at:
            self._look(self._run)
        return {}

    def end(self) -> None:
        """Keep only the changes that were in force at the end, and drop the reference to the run."""
        if self._timer is not None:
            self._timer.cancel()
        if self._run is not None and self._feed.advice:
            self._look(self._run)
        self._run = None
        self._changes.end()

    def _look(self, run: Run) -> Status:
        status, now = run.status(), SYSTEM_CLOCK.now()
        self._next_look_at = now + max(_LOOK_SECONDS, len(status.nodes) / _NODES_A_SECOND)
        self._board.look(status, now)
        self._publish()
        return status

    def _publish(self) -> None:
        rows = self._board.shown()
        if rows != self._feed.advice:
            self._feed.advice = rows
            self._send({"advice": rows})

    def _measure(self) -> None:
        """Look at the run until each change has its verdict, also if no page watches meanwhile."""
        if self._timer is not None:
            self._timer.cancel()
        if self._run is not None and self._board.is_measuring:
            self._timer = asyncio.get_running_loop().call_later(_LOOK_SECONDS, self._measure)
            self._look(self._run)

    async def _apply(self, run: Run, row: OfferRow, shown: object, status: Status) -> dict[str, Any]:
        """Make the change that the page has shown, unless that has been done already."""
        if not self._board.take(row, shown, status):
            return _DONE
        self._publish()
        tuning = asyncio.ensure_future(run.tune(row.advice.tuning, verify=row.advice.verify))
        version = None
        try:
            version = await _version_made(run, row, tuning, status)
        finally:
            self._board.note_outcome(row, version, SYSTEM_CLOCK.now())
            self._publish()
        self._verifying.add(tuning)
        if tuning.done():
            self._note_verified(row, tuning)
        else:
            tuning.add_done_callback(partial(self._note_verified, row))
        self._measure()
        return _DONE

    def _note_verified(self, row: OfferRow, tuning: asyncio.Future[Reloaded]) -> None:
        """Show it if `verify` has taken a change back. If the report got lost, the Status still shows the values."""
        self._verifying.discard(tuning)
        if not tuning.cancelled() and tuning.exception() is None and tuning.result().rolled_back:
            self._board.note_rollback(row, tuning.result().refused)
            self._publish()

    async def _undo(self, run: Run, row: OfferRow, status: Status) -> dict[str, Any]:
        """Take back the change of a row, and no other."""
        if row.is_undone or row.number in self._undoing:
            return _DONE
        if row.version is None or not row.is_in_force:
            raise ValueError("this change is not in force; the tab Settings has the history")
        is_newest = status.config is not None and status.config.version == row.version
        self._undoing.add(row.number)
        try:
            # A rollback would take later versions with it.
            report = _applied(await (run.rollback(row.version - 1) if is_newest else run.tune(row.undoing)))
            if not report.changes:  # the file has got the advised value meanwhile, so only an override undoes it
                _applied(await run.tune(row.before))
        finally:
            self._undoing.discard(row.number)
        self._look(run)
        return _DONE


async def _version_made(run: Run, row: OfferRow, tuning: asyncio.Future[Reloaded], before: Status) -> int:
    """Return the version of a change as soon as it is in force, which is before `verify` ends and the report comes.

    Raises: ValueError if it was refused.
    """
    expected = (before.config.version if before.config else 1) + 1
    while not (await asyncio.wait([tuning], timeout=_IN_FORCE_SECONDS))[0]:
        status = run.status()
        if status.config is not None and status.config.version == expected and is_in_force(row.advice, status):
            return expected
    report = tuning.result()
    if not report.verified:
        _applied(report)
    return report.version - 1 if report.rolled_back else report.version


def _reason(what: str, row: OfferRow) -> str:
    """Return why a change is made, for the history."""
    return f"{what}: {row.advice.diagnosis}"[:LONGEST_REASON]


def _applied(report: Reloaded) -> Reloaded:
    """Return the report of a change that is in force. Raises: ValueError with the reasons if it was refused."""
    if not report.applied:
        raise ValueError("; ".join(report.refused))
    return report
