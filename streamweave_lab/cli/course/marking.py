"""Mark a folder of handed-in notebooks: run each, and write who solved what to a CSV file and to the terminal.

Each row is written when it is known, so the file keeps the finished ones after Ctrl-C.
"""

from __future__ import annotations

import asyncio
import csv
import re
from pathlib import Path
from typing import TextIO

import click

from streamweave_lab.cli.course.hand_ins import HandIn, find_hand_ins
from streamweave_lab.cli.course.sitting import Sitting
from streamweave_lab.cli.output import put_table, say
from streamweave_lab.examples.exercises import Verdict
from streamweave_lab.helpers.showing import cut_to, printable_line

_BEFORE_FORMULA = re.compile(r"""(?:^|(?<=;))(?=[\s"]*[=+@＝＋－＠-])""")
"""Matches where a spreadsheet would see a formula begin. In many countries it splits cells at semicolons."""
_ENDING = re.compile(r"\.ipynb(\.\w+)?$", re.IGNORECASE)


def mark_folder(folder: Path, table: Path, *, seconds: float, jobs: int) -> None:
    """Run the notebooks below `folder`, `jobs` at once, and write the new file `table`. Raises: UsageError, OSError."""
    if table.exists():
        raise click.UsageError(f"{table} exists, and may have your edits; delete it, or name another file with --to")
    hand_ins = list(find_hand_ins(folder))
    if not hand_ins:
        raise click.UsageError(f"{folder} is empty; put the students' notebooks into it")
    say("This runs the students' code with your rights. It is not a sandbox. Ctrl-C stops it.", err=True)
    table.parent.mkdir(parents=True, exist_ok=True)
    with table.open("x", encoding="utf-8-sig", newline="") as file:  # Excel needs the signature to read UTF-8
        try:
            asyncio.run(_mark_all(hand_ins, file, seconds, jobs))
        except KeyboardInterrupt:
            say(f"{table} is incomplete: it has only the hand-ins that are listed above.", err=True)
            raise
    rows = [(each.path, each.lesson, _score(each), cut_to("; ".join(each.notes), 70)) for each in hand_ins]
    put_table(["file", "lesson", "solved", "notes"], rows)
    say(f"{table} has each exercise, with the reasons.")


async def _mark_all(hand_ins: list[HandIn], file: TextIO, seconds: float, jobs: int) -> None:
    seats = asyncio.Semaphore(jobs)

    async def mark(hand_in: HandIn) -> None:
        if hand_in.steps:
            async with seats:
                await Sitting(hand_in).run(seconds)

    numbers = max((list(each.verdicts) for each in hand_ins), key=len)
    marks, reasons = [f"exercise {n}" for n in numbers], [f"reason {n}" for n in numbers]
    writer = csv.DictWriter(file, ["student", "file", "lesson", "solved", "of", *marks, "notes", *reasons])
    writer.writeheader()
    tasks = [asyncio.create_task(mark(each)) for each in hand_ins]
    for number, (hand_in, task) in enumerate(zip(hand_ins, tasks, strict=True), 1):
        await asyncio.shield(task)  # after Ctrl-C, `asyncio.run` cancels all tasks together, so that none begins
        writer.writerow({head: _as_text(value) for head, value in _row(hand_in).items()})
        file.flush()
        say(printable_line(f"[{number}/{len(hand_ins)}] {hand_in.path}: {_score(hand_in)}"), err=True)


def _row(hand_in: HandIn) -> dict[str, object]:
    row: dict[str, object] = {
        "student": _ENDING.sub("", hand_in.path.parts[0]),
        "file": hand_in.path.as_posix(),
        "notes": "; ".join(hand_in.notes),
    }
    if hand_in.lesson:
        row |= {"lesson": hand_in.lesson, "solved": _solved(hand_in), "of": len(hand_in.verdicts)}
    for number, verdict in hand_in.verdicts.items():
        if verdict is None:
            row[f"exercise {number}"] = "not checked"
        else:
            row[f"exercise {number}"] = "solved" if verdict.is_solved else "not solved"
            row[f"reason {number}"] = verdict.reason
    return row


def _solved(hand_in: HandIn) -> int:
    return list(hand_in.verdicts.values()).count(Verdict(True))


def _score(hand_in: HandIn) -> str:
    return f"{_solved(hand_in)} of {len(hand_in.verdicts)}" if hand_in.lesson else "not run"


def _as_text(value: object) -> str:
    """Return one line that neither a spreadsheet nor a terminal takes for a command."""
    return _BEFORE_FORMULA.sub("'", printable_line(cut_to(str(value), 2000)))
