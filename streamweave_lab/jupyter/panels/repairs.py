"""Carry out the repairs that a page asks for: reprocess or discard dead letters, set calls aside, and go back.

This is one of the console's services. Each request is answered as "queued" at once, and later with its report. It is
carried out once, even if it arrives twice, and History names the owner of the kernel as its author.
"""

from __future__ import annotations

import weakref
from dataclasses import asdict
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine import registry
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.questions.base import adapter
from streamweave_lab.engine.repair.reports import INSIST
from streamweave_lab.errors import StateError
from streamweave_lab.jupyter.panels.changing import PageChanges
from streamweave_lab.status.ending import how_ended

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Callable

    from streamweave_lab.engine.protocol import Run

_NEXT_RUNS: weakref.WeakKeyDictionary[Run, Run] = weakref.WeakKeyDictionary()
"""By run, the one that a click has started in its place. No variable has that, so it lives as long as the first."""


class Repairs:
    """Holds its run weakly, because an ended run can still go back. `went_back` gets the run that then replaces it."""

    verbs = frozenset({"reprocess", "discard", "set_aside", "back-plan", "go_back"})

    def __init__(
        self, run: Run, loop: AbstractEventLoop | None, send: Callable[..., None], went_back: Callable[[Run], None]
    ) -> None:
        self._run: weakref.ref[Any] = weakref.ref(run)
        self._send = send
        self._went_back = went_back
        self._changes = PageChanges(loop, send)

    def handle(self, message: dict[str, Any]) -> None:
        """Begin a repair, without waiting."""
        request_id = str(message["id"])
        self._send({"answer": request_id, "stage": "queued"})
        self._changes.begin(request_id, "", partial(self._answer, message))

    def updates(self) -> dict[str, Any]:
        """Return nothing, because pages ask."""
        return {}

    def end(self) -> None:
        """Do nothing: the run itself refuses what it cannot do after its end."""

    async def _answer(self, message: dict[str, Any]) -> dict[str, Any]:
        if (run := self._run()) is None:
            raise StateError("the run has ended, and no variable has it any more; keep it, as in run = graph.start()")
        return {"stage": "done", "report": await self._report_of(run, message)}

    async def _report_of(self, run: Any, message: dict[str, Any]) -> Any:
        insists = message.get("allow_changed") is True
        match message["do"]:
            case "set_aside":
                return {"message": (await run.set_aside(message["node"])).message}
            case "back-plan":
                plan = await run.plan_going_back(message["place"], allow_changed=insists)
                return adapter(type(plan)).dump_python(plan, mode="json") | {"is_own": isinstance(run, BaseRun)}
            case "go_back":
                _NEXT_RUNS[run] = await run.go_back(message["place"], allow_changed=insists)
                return self._went_back(_NEXT_RUNS[run])
            case _:
                active = _resumed_if_finished(run)
                return await _repair_letters(active, message) | {"has_resumed": active is not run}


def _resumed_if_finished(run: Any) -> Any:
    """Return the run that can take a repair. After any other end, a start would read on, which nobody has asked for."""
    if not isinstance(run, LocalRun) or run._start is None or "store" not in run._start.options:
        return run
    if not run.settled or how_ended(run.status()) != "finished":
        return run
    if registry.runs()[run.name] is not run:  # as after a click on a second page
        raise StateError(f"a newer run of {run.name!r} has taken the place of this one; repair that")
    # On this loop it cannot finish again before it gets the order.
    _NEXT_RUNS[run] = run.graph.start(**{**run._start.options, "host": "loop", "resume": True})
    return _NEXT_RUNS[run]


async def _repair_letters(run: Any, message: dict[str, Any]) -> dict[str, Any]:
    chosen = {"node": message.get("node"), "error": message.get("error")}
    if message["do"] == "discard":
        return {"message": (await run.discard(message["dead_letters"], **chosen)).message}
    done = await run.reprocess(message["dead_letters"], **chosen, late=message.get("late") is True)
    said = done.message.replace(f"; {INSIST}", "")  # the page has a button for that
    return asdict(done) | {"message": said, "stayed": sum(done.stayed.values())}
