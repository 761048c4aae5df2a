"""Followed files say how many items wait in them, also while a slow step keeps the run from reading."""

from __future__ import annotations

import asyncio
import gzip
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import Lines, Parquet
from streamweave_lab.status.explain import explain
from streamweave_lab.testing.loop import run_virtual

EACH = 10_000
TEXT = "".join(f"request {n:06}\n" for n in range(EACH))


def append(folder: Path, turn: int) -> None:
    with (folder / "app.log").open("a") as file:
        file.write(TEXT)


def rotate(folder: Path, turn: int) -> None:
    if turn:
        (folder / "app.log").rename(folder / f"app.log-2025010{turn}")
    append(folder, turn)


def deliver(folder: Path, turn: int) -> None:
    (folder / f"{turn}.log").write_text(TEXT)


def deliver_table(folder: Path, turn: int) -> None:
    pq.write_table(pa.table({"n": range(EACH)}), folder / f"{turn}.parquet")


WAYS: dict[str, tuple[Callable[[Path], Any], Callable[[Path, int], None]]] = {
    "file": (lambda folder: Lines("input", folder / "app.log", follow=True), append),
    "rotated": (lambda folder: Lines("input", folder / "app.log", follow=True), rotate),
    "folder": (lambda folder: Lines("input", folder, follow=True), deliver),
    "pattern": (lambda folder: Lines("input", folder / "*.log", follow=True), deliver),
    "tables": (lambda folder: Parquet("input", folder, follow=True), deliver_table),
}


async def slowly(item: Any) -> None:
    await asyncio.sleep(1)


@pytest.mark.parametrize("way", WAYS)
def test_the_backlog_grows_with_the_files_behind_a_slow_step(way: str, tmp_path: Path) -> None:
    source, write = WAYS[way]

    async def main() -> None:
        write(tmp_path, 0)
        run = sw.Graph("g", source(tmp_path) >> sw.ForEach("slow", slowly)).start()
        await asyncio.sleep(1)
        for turn in range(1, 4):
            write(tmp_path, turn)
            await asyncio.sleep(7)
            node = run.status().node("input")
            assert node.backlog == pytest.approx((turn + 1) * EACH - node.position, rel=0.01)
        assert [each.facts["cause"] for each in explain(run.status()).of("lag")] == ["growing lag"]
        await run.stop()

    run_virtual(main())


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("way", WAYS)
def test_the_backlog_grows_in_a_pause_and_is_zero_when_all_is_read(way: str, tmp_path: Path) -> None:
    source, write = WAYS[way]

    async def main() -> list[int | None]:
        write(tmp_path, 0)
        run, seen = sw.Graph("g", source(tmp_path) >> sw.Count("all")).start(), []
        for act in (run.started, run.pause, run.resume):
            await act()
            if act == run.pause:
                write(tmp_path, 1)
            await asyncio.sleep(7)
            seen.append(run.status().node("input").backlog)
        await run.stop()
        return seen

    assert run_virtual(main()) == [0, EACH, 0]


def test_old_rotations_and_an_unfinished_line_are_no_backlog(tmp_path: Path) -> None:
    async def main() -> int | None:
        (tmp_path / "app.log.2.gz").write_bytes(gzip.compress(TEXT.encode()))
        (tmp_path / "app.log.1").write_text(TEXT)
        (tmp_path / "app.log").write_text("whole\nand the first half of a li")
        run = sw.Graph("g", WAYS["file"][0](tmp_path) >> sw.Count("all")).start()
        await asyncio.sleep(3)
        await run.pause()
        await asyncio.sleep(3)
        backlog = run.status().node("input").backlog
        await run.stop()
        return backlog

    assert run_virtual(main()) == 0


def test_a_queue_that_fills_up_is_explained_as_well() -> None:
    async def main() -> list[str]:
        queue = sw.Queue("input", size=100_000)
        run = sw.Graph("g", queue >> sw.ForEach("slow", slowly)).start()
        for _ in range(8):
            for n in range(300):
                await queue.put(n)
            await asyncio.sleep(1)
        found = explain(run.status()).of("lag")
        await run.stop()
        return [each.facts["cause"] for each in found]

    assert run_virtual(main()) == ["growing lag"]
