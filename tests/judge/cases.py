"""Draw the case of a seed: a clean question, or one with a planted trouble."""

from __future__ import annotations

import re
from dataclasses import dataclass
from random import Random

from tests.judge.questions import joins, steps, windows
from tests.judge.questions.aggregates import draw_aggregates, draw_key
from tests.judge.questions.question import Question
from tests.judge.questions.sources import begin
from tests.judge.saving import WITH_COLUMNS, Format, draw_format
from tests.judge.tables import Table, draw_setting, draw_table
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
    question = trouble.plant(dice) if trouble else _clean_question(dice, rolls=seed % 9 == 4)
    return Case(seed, question, trouble, batch=dice.choice((5, 16, 256)), shards=dice.choice((2, 2, 2, 3)))


def _clean_question(dice: Random, *, rolls: bool) -> Question:
    question = Question(dice, draw_setting(dice))
    saved = dice.choice(WITH_COLUMNS) if dice.random() < 0.4 else draw_format(dice)
    table = draw_table(dice, "sales", question.setting, lacks=saved.lacks)
    shapes = {_without_windows: 5, _with_two_streams: 5, _with_windows: 10, _with_empty_panes: 2, _with_corrections: 2}
    shape = _with_rolling if rolls else dice.choices([*shapes], [*shapes.values()])[0]
    shape(question, table, saved)
    return question


def _without_windows(question: Question, table: Table, saved: Format) -> None:
    begin(question, table, saved, has_times=question.dice.random() < 0.3)
    _add_row_steps(question, question.dice.choice((1, 1, 2, 3)))
    _maybe_add_last_step(question, 0.7)


def _with_rolling(question: Question, table: Table, saved: Format) -> None:
    dice = question.dice
    begin(question, table, saved, has_times=dice.random() < 0.8)
    _add_row_steps(question, dice.choice((0, 0, 1)))
    if question.has_times and dice.random() < 0.15:
        windows.window(question)
    steps.roll(question)
    _add_row_steps(question, dice.choice((0, 0, 1)))
    if question.has_times and dice.random() < 0.25:
        windows.window(question)


def _with_two_streams(question: Question, table: Table, saved: Format) -> None:
    dice = question.dice
    begin(question, table, saved)
    _add_row_steps(question, dice.choice((0, 0, 1)), may_look_up=False)
    dice.choice((joins.join, joins.join, joins.enrich))(question)
    _add_row_steps(question, dice.choice((0, 0, 1)))
    if dice.random() < 0.4:
        windows.window(question)
    _maybe_add_last_step(question, 0.2)


def _with_windows(question: Question, table: Table, saved: Format) -> None:
    begin(question, table, saved)
    _add_row_steps(question, question.dice.choice((0, 1, 1, 2)))
    windows.window(question)
    _maybe_go_on_behind_window(question)


def _with_empty_panes(question: Question, table: Table, saved: Format) -> None:
    begin(question, table, saved)
    _add_row_steps(question, question.dice.choice((0, 0, 1)))
    windows.window_with_empty_panes(question)
    _maybe_go_on_behind_window(question)


def _with_corrections(question: Question, table: Table, saved: Format) -> None:
    """The window allows for the disorder, in the place of the source."""
    begin(question, table, saved, lag=None)
    lateness = f"allowed_lateness={table.lag or 1}"
    if question.dice.random() < 0.7:
        windows.window(question, lateness, "final=True")
        _maybe_go_on_behind_window(question)
    else:
        key, aggregates = draw_key(question), draw_aggregates(question)
        sliding = question.dice.random() < 0.5
        size = windows.place_sliding(question) if sliding else windows.place(question, windows.tumbling_size(question))
        windows.aggregate(question, size, key, aggregates, lateness)
        question.sink = f'sw.Latest("out", key={[*key.columns, "start"]})'


def _maybe_go_on_behind_window(question: Question) -> None:
    _add_row_steps(question, question.dice.choice((0, 0, 0, 1)))
    chance = question.dice.random()
    if chance < 0.2:
        windows.window(question)
    elif chance < 0.3 and len(question.inputs) == 1:
        question.dice.choice((joins.join, joins.enrich))(question)
        return
    _maybe_add_last_step(question, 0.15)


def _maybe_add_last_step(question: Question, chance: float) -> None:
    if question.dice.random() < chance:
        last_steps = (steps.calculate, steps.total, steps.total, steps.running_total, steps.latest, steps.top)
        question.dice.choice(last_steps)(question)


def _add_row_steps(question: Question, count: int, *, may_look_up: bool = True) -> None:
    for _ in range(count):
        weights = {steps.keep: 5, steps.assign: 4, steps.select: 1, steps.deduplicate: 1}
        if may_look_up and len(question.inputs) == 1:  # a case has at most two tables
            weights[joins.look_up] = 3
        question.dice.choices([*weights], [*weights.values()])[0](question)
