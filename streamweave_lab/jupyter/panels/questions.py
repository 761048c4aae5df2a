"""Pass the questions of a console's drawer on to its run."""

from __future__ import annotations

import weakref
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.questions import QUESTIONS
from streamweave_lab.engine.questions.base import Question, adapter
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.jupyter.panels.answering import reason_of, when_done
from streamweave_lab.threads import outcome_of

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Callable
    from concurrent.futures import Future

    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.status.document import Status


class QuestionService:
    """Works only when it is asked. An ended run is asked for as long as its user keeps it."""

    verbs = frozenset({"question"})

    def __init__(self, run: Run, loop: AbstractEventLoop | None, send: Callable[[dict[str, Any]], None]) -> None:
        self._run, self._loop, self._send = weakref.ref(run), loop, send
        self._last: Status | None = None

    def handle(self, message: dict[str, Any]) -> None:
        """Answer the question `name` with its `fields`, or say why not."""

        def answer(asked: Future[Any]) -> None:
            try:
                found = asked.result()
                reply = {"stage": "done", "found": adapter(type(found)).dump_python(found, mode="json")}
            except Exception as error:
                reply = {"stage": "refused", "reason": reason_of(error)}
            self._send({"answer": message["id"], **reply})

        asked = outcome_of(lambda: QUESTIONS[message["name"]].read(message["fields"]))
        when_done(asked if asked.exception() else self._ask(asked.result()), self._loop, answer)

    def news(self) -> dict[str, Any]:
        """Return nothing: the page asks again if it wants newer answers."""
        return {}

    def end(self) -> None:
        """Keep the last Status, which answers some questions when the run is gone."""
        if (run := self._run()) is not None:
            self._last = run.status()

    def _ask(self, question: Question[Any]) -> Future[Any]:
        if (run := self._run()) is not None:
            return ask_run(run, question)
        return outcome_of(lambda: question.without_nodes(self._last_status()))

    def _last_status(self) -> Status:
        if self._last is None:
            raise ValueError("the run is gone")
        return self._last
