"""Keep the rows of advice that all pages of a console show. It does no I/O; `advice.py` reads and changes the run.

A row begins as an *offer*: a change that the run's diagnosis suggests. Once the user has taken it, the same row shows
its *trial*: the figure before and after. `status/advice` judges both. This module decides only how long a row stays,
and whether a press still means what the page has shown. `jupyter/messages.py` declares the keys of a row.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from itertools import count
from typing import TYPE_CHECKING

from streamweave_lab.config.tuning import DEFAULT, section_among
from streamweave_lab.status.advice import Advice, AdviceTrial, Effect, advice_in
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.lateness.answer import number_text

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from streamweave_lab.config.tuning import Arguments
    from streamweave_lab.jupyter.messages import AdviceOutcome, AdviceRow, AdviceStage
    from streamweave_lab.status.document import Status

    Tuning = Mapping[str, Mapping[str, float | None]]

LINGER_SECONDS = 5.0
"""An offer stays this long after its diagnosis, so that it does not flicker."""
_VARIANTS_KEPT = 60
"""Of an offer whose value drifts, so many values can still be taken: a page holds one still under the mouse."""
_STAGES: dict[str, tuple[AdviceStage, str]] = {
    "measuring": ("measuring", "measuring…"),
    "cured": ("helped", "cured"),
    "moved": ("helped", "the cause has moved"),
    "better": ("helped", "better"),
    "did not help": ("failed", "did not help"),
    "worse": ("failed", "made it worse"),
    "unknown": ("unknown", "not measured"),
}
"""By the verdict of an Effect: the stage of its row, and the words that a page shows."""


@dataclass
class OfferRow:
    """An offer, and what has come of it."""

    number: int
    advice: Advice
    before: dict[str, Arguments]
    """The values that the advice would replace."""
    advised_at: float
    """When the run last gave this advice."""
    variants: deque[Advice] = field(default_factory=lambda: deque(maxlen=_VARIANTS_KEPT))
    """The earlier forms of the offer."""
    trial: AdviceTrial | None = None
    """None while it is an offer."""
    version: int | None = None
    """The version of the configuration that has made the change; None until it is in force."""
    effect: Effect | None = None
    values: dict[str, Arguments] = field(default_factory=dict)
    """The present values of the arguments that were changed. Once the row is undone, they stay."""
    undoing: dict[str, dict[str, float | str | None]] = field(default_factory=dict)
    """What `run.tune` needs to give each argument back to where it came from."""
    is_taken_back: bool = False
    """Whether `verify` has rolled the change back."""
    is_dismissed: bool = False

    @property
    def is_in_force(self) -> bool:
        """Whether the run still has the values that the row gave it."""
        return self.version is not None and self.values == self.advice.tuning

    @property
    def is_undone(self) -> bool:
        """Whether the old values came back, by Undo or in any other way."""
        return self.version is not None and self.values == self.before

    @property
    def is_measuring(self) -> bool:
        """Whether the change is on its way, or in force and without a verdict."""
        if self.effect is None:
            return self.trial is not None
        return self.is_in_force and not self.effect.is_final

    @property
    def has_failed(self) -> bool:
        """Whether the change did not help, or did harm."""
        return self.effect is not None and _STAGES[self.effect.verdict][0] == "failed"


class Board:
    """The offers and trials of one run, oldest first."""

    def __init__(self) -> None:
        self._rows: list[OfferRow] = []
        self._numbers = count(1)
        self._started_at: float | None = None
        self._has_ended = False

    @property
    def is_measuring(self) -> bool:
        """Whether a trial needs further Statuses."""
        return not self._has_ended and any(row.is_measuring for row in self._rows)

    def look(self, status: Status, now: float) -> None:
        """Bring all rows up to date with a whole Status."""
        if status.started_at != self._started_at:  # the process of an attached run was restarted
            self._started_at, self._rows = status.started_at, []
        self._has_ended = status.state in ENDED
        for row in self._rows:
            _follow_trial(row, status)
        self._rows = [row for row in self._rows if row.trial is not None or _stands(row, status)]
        for advice in advice_in(status):
            if not any(_speaks_against(row, advice) for row in self._rows):
                self._offer(advice, status, now)
        self._rows = [row for row in self._rows if row.trial is not None or now - row.advised_at < LINGER_SECONDS]

    def _offer(self, advice: Advice, status: Status, now: float) -> None:
        """Add an offer, or renew the one for the same diagnosis."""
        same = [row for row in self._rows if row.advice.key == advice.key]
        before = _values_in(status, advice.tuning)
        offer = next((row for row in same if row.trial is None), None)
        if offer is None:
            self._rows.append(OfferRow(next(self._numbers), advice, before, now))
            self._rows = [row for row in self._rows if not (row in same and row.is_undone and not row.has_failed)]
            return
        if _names(advice.tuning) != _names(offer.advice.tuning):
            offer.variants.clear()  # `before` does not have their arguments
        elif advice.tuning != offer.advice.tuning:
            offer.variants.append(offer.advice)
        offer.advice, offer.before, offer.advised_at = advice, before, now

    def row(self, number: object) -> OfferRow | None:
        """Return the row that a page means; None if it is gone."""
        return next((row for row in self._rows if row.number == number), None)

    def take(self, row: OfferRow, shown: object, status: Status) -> bool:
        """Begin the trial of the tuning that a page has `shown`. Return False if that has been done already.

        Raises: ValueError if it was not offered.
        """
        if row.trial is not None:
            if row.advice.tuning != shown or row.is_undone:
                raise ValueError("this advice has been acted on meanwhile")
            return False
        advice = next((each for each in (row.advice, *reversed(row.variants)) if each.tuning == shown), None)
        if advice is None:
            raise ValueError(f"the advice has changed meanwhile, to: {row.advice.label}")
        row.advice, row.trial = advice, AdviceTrial(advice, status)
        row.undoing = _undoing(row.before, status)
        return True

    def note_outcome(self, row: OfferRow, version: int | None, now: float) -> None:
        """Note the version that has made the change of a row. With None it was refused, and is an offer again."""
        if version is None or row.trial is None:
            row.trial, row.advised_at = None, now
        else:
            row.version, row.effect = version, row.trial.effect
            row.values = {node: dict(arguments) for node, arguments in row.advice.tuning.items()}

    def note_rollback(self, row: OfferRow, reasons: Sequence[str]) -> None:
        """Note that `verify` has taken the change of a row back."""
        if row.trial is not None:
            row.effect, row.values, row.is_taken_back = row.trial.note_rollback(reasons), row.before, True

    def shown(self) -> list[AdviceRow]:
        """Return the rows for the pages, ready for JSON."""
        return [_message(row) for index, row in enumerate(self._rows) if self._is_shown(row, self._rows[index + 1 :])]

    def _is_shown(self, row: OfferRow, later: list[OfferRow]) -> bool:
        if row.is_dismissed:
            return False
        if self._has_ended:
            return row.is_in_force  # its lines are still wanted
        # If a later trial has gone on from this one, only that is shown, until it is undone.
        return row.version is None or not any(each.is_in_force and each.before == row.advice.tuning for each in later)


def _follow_trial(row: OfferRow, status: Status) -> None:
    if row.trial is None or row.version is None or row.is_undone:
        return
    if status.config is None or status.config.version < row.version:  # a Status from afar may be a second old
        return
    row.values = _values_in(status, row.advice.tuning)
    row.effect = row.trial.observe(status)


def _stands(offer: OfferRow, status: Status) -> bool:
    """Return whether the arguments of an offer still have the values from which it was worked out."""
    return _values_in(status, offer.advice.tuning) == offer.before


def _speaks_against(row: OfferRow, advice: Advice) -> bool:
    """Return whether the trial in `row` is a reason not to offer `advice` now."""
    if row.advice.key != advice.key:
        return False
    return row.is_measuring or (row.has_failed and row.advice.tuning == advice.tuning)


def _values_in(status: Status, tuning: Tuning) -> dict[str, Arguments]:
    """Return the present values of the arguments that `tuning` names."""
    return {
        node: {name: status.tunable.get(node, {}).get(name) for name in arguments} for node, arguments in tuning.items()
    }


def _undoing(before: Tuning, status: Status) -> dict[str, dict[str, float | str | None]]:
    """Return the values `before` that were set at run time, and "default" for the others."""
    sources = status.config.sources if status.config else {}
    section = section_among(sources, status.tunable)
    return {
        node: {
            name: value if sources.get(f"{section}.{node}.{name}", "").startswith(("runtime", "version ")) else DEFAULT
            for name, value in arguments.items()
        }
        for node, arguments in before.items()
    }


def _names(tuning: Tuning) -> dict[str, set[str]]:
    return {node: set(arguments) for node, arguments in tuning.items()}


def _message(row: OfferRow) -> AdviceRow:
    advice = row.advice
    common: AdviceRow = {
        "row": row.number,
        "stage": "offer",
        "cause": advice.cause,
        "node": advice.node,
        "tuning": advice.tuning,
    }
    if row.trial is None:
        return {
            **common,
            "label": advice.label,
            "price": advice.price,
            "warning": advice.warning,
            "why": advice.diagnosis,
        }
    change = f"{_values_text(row.before)} → {_values_text(advice.tuning, named=False)}"
    return {**common, **_outcome(row), "change": change, "code": advice.code, "file": advice.file}


def _outcome(row: OfferRow) -> AdviceOutcome:
    """Return the stage of a trial, with a word for it, and what else is known."""
    effect = row.effect
    if row.version is None or effect is None:
        return {"stage": "applying", "verdict": "applying…"}
    if row.is_taken_back:
        again = f"{_values_text(row.before)} again"
        return {"stage": "taken-back", "verdict": _STAGES["worse"][1], "figure": again, "sentence": effect.sentence}
    if row.is_undone:
        return {"stage": "undone", "verdict": "undone", "figure": f"{_values_text(row.before)} again"}
    if not row.is_in_force:
        return {"stage": "replaced", "verdict": f"changed again since, to {_values_text(row.values)}"}
    stage, verdict = _STAGES[effect.verdict]
    after = effect.after_text or ("?" if effect.is_final else "…")
    figure = f"{effect.figure} {effect.before_text or '?'} → {after}"
    return {"stage": stage, "verdict": verdict, "figure": figure, "sentence": effect.sentence}


def _values_text(tuning: Tuning, *, named: bool = True) -> str:
    """Return values such as "lag 5 s". Those that several nodes share are said once."""
    texts = (
        f"{name} {_value_text(name, value)}" if named else _value_text(name, value)
        for arguments in tuning.values()
        for name, value in arguments.items()
    )
    return ", ".join(dict.fromkeys(texts))


def _value_text(argument: str, value: float | None) -> str:
    if value is None:
        return "not set"
    return f"{value:,}" if argument == "concurrency" else f"{number_text(value)} s"
