"""Today's code sends each row once from wherever an earlier version stood in a folder."""

from __future__ import annotations

import asyncio
import json
import tarfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab.testing.loop import run_virtual
from tests.promises.folders import FILES, FOLDERS, LEFTOVER, ROWS_IN_A_FILE, cases, graph, positions, run_until
from tests.promises.stored import STORED, extract_all, versions_with
from tests.waiting import until

ROWS = FILES * ROWS_IN_A_FILE
BEYOND = 3
"""How many rows today's code reads before it is suspended too."""

VERSIONS = versions_with("folders.tar.xz")


@pytest.fixture(autouse=True)
def unpacked(version: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with tarfile.open(STORED / version / "folders.tar.xz") as packed:
        extract_all(packed)


async def a_while(_: Any) -> None:
    """Let the sources look at their folders again, in virtual time."""
    await asyncio.sleep(1.5)


def reaching(least: dict[str, int]) -> Callable[[Any], Any]:
    async def has_come(run: Any) -> None:
        def are_reached() -> bool:
            return run.settled or all(found >= least[name] for name, found in positions(run).items())

        await until(are_reached, every=0.1)

    return has_come


def cuts_of(where: str) -> dict[str, int]:
    return json.loads(Path("positions.json").read_text())[where]


def warnings_of(*runs: Any) -> list[str]:
    events = [each for run in runs for each in run.events if each.event.startswith("source.")]
    return [each.message for each in events if each.level != "info"]


def check_each_row_came_once(where: str, run: Any) -> None:
    cuts = cuts_of(where)
    for case in cases(where):
        items = run[case.name].items
        assert sorted(number for _, number, _ in items if number < LEFTOVER) == [*range(ROWS)], case
        assert sum(turn == 0 for turn, _, _ in items) == cuts[case.name], case
        before, after = (
            [n for turn, n, _ in items if n >= LEFTOVER and bool(turn) == later] for later in (False, True)
        )
        begun = {number // ROWS_IN_A_FILE for number in before if case.follows}  # a followed one is read to its end
        assert [number for number in after if number in before or number // ROWS_IN_A_FILE not in begun] == [], case
        assert cuts[case.name] >= ROWS or any(turn == 1 for turn, _, _ in items), case


@pytest.mark.one_case_in(9)
@pytest.mark.parametrize("folder", FOLDERS)
@pytest.mark.parametrize("version", VERSIONS)
def test_a_folder_on_one_loop_goes_on_with_the_rows_of_an_uninterrupted_run(folder: str) -> None:
    second = run_virtual(run_until(folder, graph(folder, 1, BEYOND), a_while))
    third = run_virtual(run_until(folder, graph(folder, 2, None), a_while, drains=True))
    check_each_row_came_once(folder, third)
    assert warnings_of(second, third) == []
    for case in cases(folder):
        rows, whole = (
            [each[1:] for each in third[name].items if each[1] < LEFTOVER]
            for name in (case.name, case._replace(cut=0).name)
        )
        assert sorted(rows) == sorted(whole), case
        assert case.is_timed or (sent := [each for each in rows if each[1] != "refused"]) == sorted(sent), case


@pytest.mark.long
@pytest.mark.parametrize("version", VERSIONS)
def test_folders_on_workers_go_on_with_each_row_once() -> None:
    cuts = cuts_of("workers")
    further, ends = reaching({name: cut + 1 for name, cut in cuts.items()}), reaching(dict.fromkeys(cuts, ROWS))
    second = asyncio.run(run_until("workers", graph("workers", 1, BEYOND), further))
    third = asyncio.run(run_until("workers", graph("workers", 2, None), ends, drains=True))
    check_each_row_came_once("workers", third)
    assert warnings_of(second, third) == []
