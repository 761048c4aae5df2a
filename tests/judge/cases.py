"""Draw the case of a seed: a clean question, or one with a planted trouble."""

from __future__ import annotations

import re
from dataclasses import dataclass
from random import Random

from tests.judge.questions import joins, steps, windows
from tests.judge.questions.question import Question
from tests.judge.questions.sources import begin
from tests.judge.saving import draw_format
from tests.judge.tables import draw_calendar, draw_table
from tests.judge.troubles import TROUBLES, Trouble

_DIRTY_SHARE = 0.25


@dataclass(frozen=True)
class Case:
    seed: int
    question: Question
    trouble: Trouble | None
    batch: int
    """How many rows travel together if the table is small, so that it makes several batches too."""
    shards: int

    def mentions(self, pattern: str) -> bool:
        """Return whether a pattern is in the program, or in the name of the trouble or of a format."""
        formats = [each.format.save.__name__ for each in self.question.inputs]
        return bool(re.search(pattern, "\n".join([self.question.program(), self.kind, *formats])))

    @property
    def kind(self) -> str:
        return self.trouble.name if self.trouble else "clean"


def draw_case(seed: int) -> Case:
    dice = Random(seed)
    trouble = dice.choice(TROUBLES) if dice.random() < _DIRTY_SHARE else None
    question = trouble.plant(dice) if trouble else _clean_question(dice)
    return Case(seed, question, trouble, batch=dice.choice((5, 16, 256)), shards=dice.choice((2, 2, 2, 3)))


def _clean_question(dice: Random) -> Question:
    question, saved = Question(dice, draw_calendar(dice)), draw_format(dice)
    table = draw_table(dice, "sales", question.calendar, lacks=saved.lacks)
    begin(question, table, saved, has_times=dice.random() < 0.8)
    _add_row_steps(question, dice.choice((0, 1, 1, 2)))
    if dice.random() < 0.35:
        dice.choice((joins.look_up, joins.join, joins.join, joins.enrich) if question.has_times else (joins.look_up,))(
            question
        )
        _add_row_steps(question, dice.choice((0, 0, 1)))
    if question.has_times and dice.random() < 0.65:
        windows.window(question)
        _add_row_steps(question, dice.choice((0, 0, 0, 1)))
        if dice.random() < 0.2:
            windows.window(question)
        if dice.random() < 0.8:
            return question
    if dice.random() < 0.8:
        dice.choice((steps.calculate, steps.total, steps.total, steps.running_total, steps.latest, steps.top))(question)
    return question


def _add_row_steps(question: Question, count: int) -> None:
    for _ in range(count):
        add = question.dice.choices((steps.keep, steps.assign, steps.select, steps.deduplicate), (5, 4, 1, 1))[0]
        add(question)
