"""Pass a question from the console's side panel on to the run, such as for a node's state or profile.

The browser sends the name of the question and its fields as JSON, and gets the answer as JSON. This is one of the
console's services: the console calls `handle` with the requests named in `verbs`, `updates` before each refresh, and
`end` when the run has ended.
"""

from __future__ import annotations

import weakref
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.questions import QUESTIONS
from streamweave_lab.engine.questions.base import Question, adapter
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.jupyter.panels.answering import reason_of, when_done
from streamweave_lab.jupyter.panels.data import Pictures
from streamweave_lab.status.data.description import Description
from streamweave_lab.status.signals.latency import latency_steps

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Callable
    from concurrent.futures import Future

    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.status.document import Status


class QuestionService:
    """Passes questions on to a run, which it holds weakly. An ended run answers as long as the user keeps it."""

    verbs = frozenset({"question"})

    def __init__(self, run: Run, loop: AbstractEventLoop | None, send: Callable[[dict[str, Any]], None]) -> None:
        self._run = weakref.ref(run)
        self._loop = loop
        self._send = send
        self._last: Status | None = None
        self._pictures = Pictures()

    def handle(self, message: dict[str, Any]) -> None:
        """Answer the question `name` with its `fields`, or say why not."""
        name, fields = message["name"], message["fields"]

        def answer(future: Future[Any]) -> None:
            try:
                reply = {"stage": "done", "found": self._shown(future.result(), fields)}
            except Exception as error:
                reply = {"stage": "refused", "reason": reason_of(error)}
            self._send({"answer": message["id"], **reply})

        # `outcome_of` returns a finished future with the result or the error, so `answer` reports every failure.
        if name not in QUESTIONS:
            answer(outcome_of(lambda: self._answer_here(name, fields)))
            return
        parsed = outcome_of(lambda: QUESTIONS[name].read(fields | {"turn": self._pictures.turns[fields.get("port")]}))
        when_done(parsed if parsed.exception() else self._ask(parsed.result()), self._loop, answer)

    def updates(self) -> dict[str, Any]:
        """Return nothing: the page asks again if it wants newer answers."""
        return {}

    def end(self) -> None:
        """Keep the last Status, which answers some questions when the run is gone."""
        if (run := self._run()) is not None:
            self._last = run.status()

    def _answer_here(self, name: str, fields: dict[str, Any]) -> Any:
        """Answer what needs only the Status or earlier answers. Raises: KeyError for an unknown question."""
        answers: dict[str, Callable[[], Any]] = {
            "latency": lambda: [step._asdict() for step in latency_steps(self._status(), fields["node"])],
            "hold": lambda: self._pictures.hold(fields["port"], is_wanted=fields["wanted"]),
            "expect": lambda: self._pictures.expect_code(fields["port"]),
        }
        return answers[name]()

    def _shown(self, result: Any, fields: dict[str, Any]) -> Any:
        if isinstance(result, Description):
            return self._pictures.shown(result, fields.get("search", ""))
        return adapter(type(result)).dump_python(result, mode="json")

    def _ask(self, question: Question[Any]) -> Future[Any]:
        if (run := self._run()) is not None:
            return ask_run(run, question)
        return outcome_of(lambda: question.without_nodes(self._status()))  # answers from the Status alone

    def _status(self) -> Status:
        if (run := self._run()) is not None:
            return run.status()
        if self._last is None:
            raise ValueError("the run is gone")
        return self._last
