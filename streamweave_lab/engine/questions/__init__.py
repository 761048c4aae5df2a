"""Questions about one node, which a run answers wherever its nodes are."""

from __future__ import annotations

from typing import Any

from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.late import LateQuestion
from streamweave_lab.engine.questions.profile import ProfileQuestion
from streamweave_lab.engine.questions.state import StateQuestion

_KINDS: tuple[type[Question[Any]], ...] = (
    # One on each line.
    LateQuestion,
    StateQuestion,
    ProfileQuestion,
)
QUESTIONS = {kind.name: kind for kind in _KINDS}
"""Each has an HTTP route, and the console may ask it."""
