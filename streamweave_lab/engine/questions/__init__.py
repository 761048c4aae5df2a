"""Look into a run while it works: the items that pass a port, and the code, settings, state and slow lines of a node.

Each kind of question is a class that knows how to answer itself. `routing.py` carries it to the nodes, whether they
are in this process, on workers, or behind an HTTP server.

Read `base.py` first.
"""

from __future__ import annotations

from typing import Any

from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.code import CodeQuestion
from streamweave_lab.engine.questions.data.describe import DescribeQuestion, ExamplesQuestion
from streamweave_lab.engine.questions.data.hot_keys import HotKeysQuestion
from streamweave_lab.engine.questions.dead_letters import DeadLettersQuestion
from streamweave_lab.engine.questions.going_back import GoingBackQuestion, PlacesQuestion
from streamweave_lab.engine.questions.incidents import IncidentsQuestion
from streamweave_lab.engine.questions.late import LateQuestion
from streamweave_lab.engine.questions.profile import ProfileQuestion
from streamweave_lab.engine.questions.state import StateQuestion

_KINDS: tuple[type[Question[Any]], ...] = (
    LateQuestion,
    StateQuestion,
    ProfileQuestion,
    DescribeQuestion,
    ExamplesQuestion,
    HotKeysQuestion,
    IncidentsQuestion,
    CodeQuestion,
    DeadLettersQuestion,
    PlacesQuestion,
    GoingBackQuestion,
)
QUESTIONS = {kind.name: kind for kind in _KINDS}
"""The questions that a console's page may ask by name, and whose HTTP routes are generated from their classes.

`Peek` and `SettingsQuestion` are not listed: they have messages of their own, and their routes are described by hand.
"""
