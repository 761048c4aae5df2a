"""Today's code completes a job with every sink and file source that an earlier version left half-way."""

from __future__ import annotations

import asyncio
import json
import tarfile
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from tests.promises.job import (
    CASES,
    FILES,
    FOLDERS,
    ROWS_IN_A_FILE,
    SHARDS,
    TYPICAL,
    complete,
    job,
    open_store,
    row_sinks,
)
from tests.promises.job_files import outputs
from tests.promises.names import completed
from tests.promises.postgres_dump import load
from tests.promises.stored import STORED, example, read, unpack, versions_with
from tests.promises.stored_graphs import COUNT

VERSIONS = versions_with("jobs.tar.xz")
STREAM_NODES = {"Kafka", "KafkaTopic", "Redis", "RedisStream", "MQTTTopic", "HTTP", "HTTPEndpoint", "WebSocketOut"}
"""The runs of `write_streams`, `write_mqtt` and `write_web` have these."""


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def unpack_case(version: str, case: str) -> dict[str, list[Any]]:
    """Put the files of a case into the working directory. Return the outputs of an uninterrupted run."""
    unpack(version, "jobs", case)
    with tarfile.open(STORED / version / "jobs.tar.xz") as packed:
        return json.load(packed.extractfile("results.json"))


def comparable(found: dict[str, list[Any]], where: str) -> dict[str, list[Any]]:
    """Sort what has no promised order: items of several shards, of different keys, and of followed files."""
    unordered = ("of-", "from-followed-") if where == "loop" else ""
    return {name: sorted(rows, key=repr) if name.startswith(unordered) else rows for name, rows in found.items()}


@pytest.mark.systems
@pytest.mark.parametrize(
    ("version", "where", "store", "end"),
    [
        example(version, *case, long=case != TYPICAL[number % 2])
        for number, version in enumerate(VERSIONS)  # the versions take turns with the two cases on one loop
        for case in (CASES if version == "769be4a" else TYPICAL)
    ],
)
def test_a_resumed_job_has_the_outputs_of_an_uninterrupted_one(
    version: str, where: str, store: str, end: str, postgres: str
) -> None:
    right = comparable(unpack_case(version, f"{where}-{store}-{end}"), where)
    load(postgres, Path("postgres.sql").read_text(encoding="utf-8"))
    first_call = Path("calls.txt").read_text().split()[0]
    warnings: list[str] = []

    async def resumed() -> dict[str, list[Any]]:
        with closing(open_store(store, postgres)) as kept:
            run = job(postgres).start(store=kept, resume=True, **({"workers": SHARDS} if where == "workers" else {}))
            await complete(run)
            about_data = [each for each in run.events if each.event.startswith(("sink.", "source."))]
            warnings.extend(each.message for each in about_data if each.level != "info")
            return comparable(outputs(run, postgres), where)

    found = asyncio.run(resumed())
    for name, rows in right.items():
        assert found[name] == rows, name
    assert Path("calls.txt").read_text().split().count(first_call) == 1, "the run began anew"
    assert [each for each in warnings if "has not answered within" not in each] == []  # a busy machine causes those
    assert [file for file in Path("out").rglob("*.spool") if file.stat().st_size] == []


@pytest.mark.parametrize("version", VERSIONS)
def test_the_job_has_every_sink_and_file_source_and_each_has_all_its_rows(version: str) -> None:
    right, url = unpack_case(version, "loop-sqlite-killed"), "postgresql:///unused"
    described = completed(read("names", version))
    classes = {
        each["class"]: described["classes"][each["class"]] for each in described["names"].values() if "class" in each
    }
    needed = {name for name, kind in classes.items() if "Sink" in kind["is"] or "follow=" in (kind["takes"] or "")}
    needed -= {*STREAM_NODES, "DestinationSink"}
    assert needed == {node.kind for node in job(url) if isinstance(node, sw.Sink | sw.Source)} - {"Replay"}
    assert {len(right[sink.name]) for sink in row_sinks(url) if sink.name != "count"} == {*right["count"]} == {COUNT}
    assert {len(right[f"from-{name}"]) for name in FOLDERS} == {FILES * ROWS_IN_A_FILE}
    assert all(right.values())
