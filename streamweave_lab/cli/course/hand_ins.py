"""Find the notebooks that students have handed in, and put the course's own checks among their cells.

Learning platforms rename files, and Colab rewrites tags and ids. So only the text of the cells is read. A notebook
belongs to the lesson with which it shares the most lines that no other lesson has.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from streamweave_lab.cli.course.handout import has_tag, lessons
from streamweave_lab.cli.course.installs import without_installs
from streamweave_lab.examples.exercises import Verdict
from streamweave_lab.jupyter.lab.copies import read

_FEWEST_SHARED_LINES = 5


class CellToRun(NamedTuple):
    """A cell to run: one of the student's, or the course's check of an exercise."""

    place: str
    code: str
    exercise: int | None = None


@dataclass
class HandIn:
    """A row of the table: one notebook, or a file or folder without any."""

    path: Path
    """Its place below the folder of all hand-ins."""
    lesson: str = ""
    steps: list[CellToRun] = field(default_factory=list)
    verdicts: dict[int, Verdict | None] = field(default_factory=dict)
    """By the number of the exercise; None until its check has run."""
    notes: list[str] = field(default_factory=list)


def find_hand_ins(folder: Path) -> Iterator[HandIn]:
    """Yield the notebooks below `folder`, and each of its entries that has none, so that no student is overlooked."""
    for entry in sorted(folder.iterdir()):
        paths = [path.relative_to(folder) for path in (entry, *sorted(entry.rglob("*")))]
        visible = [path for path in paths if not any(part.startswith((".", "__MACOSX")) for part in path.parts)]
        # A browser may save "a.ipynb" as "a.ipynb.json".
        notebooks = [path for path in visible if ".ipynb" in path.name.lower() and (folder / path).is_file()]
        found = [hand_in for path in notebooks if (hand_in := _read_hand_in(folder, path))]
        yield from found
        if visible and not found:
            yield HandIn(visible[0], notes=["no notebook of a lesson; unpack archives, or ask for the .ipynb file"])


def _read_hand_in(folder: Path, path: Path) -> HandIn | None:
    """Return a notebook with its steps, or with a note on why it has none. Returns None for a handout's runbook."""
    try:
        cells = _cells(folder / path)
    except (OSError, ValueError, KeyError, TypeError, RecursionError) as error:
        return HandIn(path, notes=[f"not readable as a notebook ({type(error).__name__}: {error}); ask for it again"])
    lines = _lines(cells)
    shared, lesson = max((len(lines & own), original) for original, own in _own_lines().items())
    if shared < _FEWEST_SHARED_LINES:
        return HandIn(path, notes=["not recognised as a lesson, and not run; ask for the whole notebook"])
    return _with_checks(path, cells, lesson) if lesson in lessons() else None


def _with_checks(path: Path, cells: list[tuple[str, str]], lesson: Path) -> HandIn:
    """Return the hand-in with its steps.

    A check runs wherever the student has kept it. It also runs before the next unchanged cell of the lesson, and at the
    end, because it may be deleted or edited, or the solution may stand below it.
    """
    texts = [text for _, text in _cells(lesson)]
    places = [at for at, cell in enumerate(read(lesson)["cells"]) if has_tag(cell, "check")]
    checks = {at: CellToRun(f"the check of exercise {n}", texts[at], n) for n, at in enumerate(places, 1)}
    waiting = dict(checks)
    steps = []
    for number, (kind, text) in enumerate(cells, 1):
        place = texts.index(text) if text in texts else -1
        steps += [waiting.pop(at) for at in list(waiting) if at < place]
        if place in checks:
            steps.append(checks[place])
        elif kind == "code":
            steps.append(CellToRun(f"cell {number}", without_installs(text)))
    without_repeats = [step for step, _ in groupby([*steps, *checks.values()])]
    notes = [f"{check.place} was changed or deleted" for check in checks.values() if ("code", check.code) not in cells]
    return HandIn(path, lesson.stem, without_repeats, dict.fromkeys(range(1, len(checks) + 1)), notes)


@cache
def _own_lines() -> dict[Path, set[str]]:
    """Return the package's lessons and runbooks, each with the lines that only it has."""
    lines = {path: _lines(_cells(path)) for path in lessons()[0].parents[1].glob("*/*.ipynb")}
    counts = Counter(line for each in lines.values() for line in each)
    return {path: {line for line in each if counts[line] == 1} for path, each in lines.items()}


def _cells(path: Path) -> list[tuple[str, str]]:
    """Return the type and the text of each cell."""
    cells = json.loads(path.read_bytes())["cells"]
    return [(cell["cell_type"], "".join(cell["source"]).replace("\r\n", "\n").rstrip()) for cell in cells]


def _lines(cells: list[tuple[str, str]]) -> set[str]:
    return {line for _, text in cells for line in text.splitlines()}
