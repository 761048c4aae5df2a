"""Folders and tables on a real S3 server have each row once, after kills, cut connections and lost answers."""

import asyncio
import os
import re
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from random import Random
from threading import Event

import pytest
from deltalake.exceptions import CommitFailedError
from pyiceberg.exceptions import CommitFailedException, ValidationException

import streamweave_lab as sw
from tests.cluster.forked import forked_workers
from tests.systems.lakes.job import Steady, row_of
from tests.systems.lakes.scene import KINDS, Scene, drained, job, short_pauses  # noqa: F401 - a fixture
from tests.systems.mqtt.runs import running, wait_in
from tests.systems.servers.seaweed import S3Relay
from tests.waiting import until, wait_until

# ruff: noqa: T201 - `pytest -s` shows the numbers
pytestmark = pytest.mark.filterwarnings("ignore:run '.*:RuntimeWarning")

CHUNK = rb"PUT \S*/staged/"
DATA = rb"PUT \S*\.parquet"
NOTE = rb"PUT \S*/notes/"
LOG = rb"PUT \S*_delta_log/\d+\.json"
METADATA = rb"(PUT|POST) \S*\.metadata\.json"
ANSWERS = {
    "parquet": (CHUNK, DATA, NOTE, rb"DELETE "),
    "delta": (CHUNK, DATA, NOTE, LOG),
    "merge": (CHUNK, DATA, NOTE, LOG),
    "iceberg": (CHUNK, DATA, NOTE, METADATA),
}
CONFLICTS = (CommitFailedError, CommitFailedException, ValidationException)


def count(relay, pattern):
    return sum(bool(re.match(pattern, each)) for each in relay.requests)


def sees(relay, pattern, times):
    """Return a function that says whether so many matching requests have come since now."""
    start = len(relay.requests)

    def has_seen():
        nonlocal start, times
        new = relay.requests[start:]
        start += len(new)
        times -= sum(bool(re.match(pattern, each)) for each in new)
        return times <= 0

    return has_seen


@contextmanager
def another_writer(scene):
    """Append rows with negative ids, and compact, in a thread. Give the list of the rows that were committed."""
    rows, has_ended = [], Event()

    def wait_for(pattern, times):
        has_seen = sees(scene.line, pattern, times)
        wait_until(lambda: has_ended.is_set() or has_seen(), seconds=600)

    def write():
        wait_until(lambda: has_ended.is_set() or scene.has_rows(), every=0.5, seconds=600)
        while not has_ended.is_set():
            row = row_of(-3 * len(rows) - 3)
            with suppress(*CONFLICTS):
                scene.output.append(scene.folder, [row])
                rows.append(row)
                if len(rows) % 4 == 1:
                    scene.output.compact(scene.folder)
            if len(rows) % 4 == 0:
                wait_for(CHUNK, 1)  # else it could come first at each attempt of a slow merge, for ever
            wait_for(DATA, 2)  # so that the next commits of both come at the same time

    with ThreadPoolExecutor(1) as pool:
        writing = None if scene.kind == "parquet" else pool.submit(write)
        try:
            yield rows
        finally:
            has_ended.set()
    if writing is not None:
        writing.result()


def check_kills(scene, kills):
    """Kill the job at a random request: in its start, or after it has uploaded its first file."""
    random, relay = Random(f"{scene.kind} {kills}"), scene.line

    def wait_for(pattern, more, process):
        wait_until(sees(relay, pattern, more), during=process, every=0.004)

    with another_writer(scene) as others:
        for life in range(kills):
            with job(scene.folder, scene.plan()) as process:
                if life % 4 != 1:
                    wait_for(CHUNK, 1, process)
                    relay.lose_answer(random.choice(ANSWERS[scene.kind]))
                    wait_for(DATA, 1, process)
                if life % 4 == 2:
                    relay.cut()
                wait_for(b"", random.randint(1, 30), process)
        with job(scene.folder, scene.plan()) as process:
            wait_for(CHUNK, 2, process)
            sent = drained(process)
    print(
        f"{scene.kind}: {sent} rows, {len(others)} of others, {count(relay, CHUNK)} chunks, {relay.lost} lost answers"
    )
    scene.check(sent, others)


def test_a_table_has_each_row_once_after_three_kills_beside_another_writer(s3, s3_relay, tmp_path):
    check_kills(Scene("delta", s3, s3_relay, tmp_path), 3)


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_each_row_is_there_once_after_twenty_kills_beside_another_writer(s3, s3_relay, tmp_path, kind):
    check_kills(Scene(kind, s3, s3_relay, tmp_path), 20)


@pytest.mark.one_case_in(4)
@pytest.mark.usefixtures("short_pauses")
@pytest.mark.parametrize("kind", ["parquet", "delta", "iceberg", "merge"])
def test_a_lost_answer_to_any_kind_of_write_doubles_no_row(s3, s3_relay, tmp_path, kind):
    scene = Scene(kind, s3, s3_relay, tmp_path)
    graph = sw.Graph("g", Steady("rows") >> scene.sink())
    with running(graph, store=tmp_path / "state.db", checkpoint_every=0.1, ends_by="drain") as run:
        for number, pattern in enumerate(ANSWERS[kind] * 2, 1):
            s3_relay.lose_answer(pattern)
            wait_in(run, lambda number=number: s3_relay.lost == number)
    scene.check(run.status().node("rows").position)


class HeadOnly(S3Relay):
    """Breaks once between the head and the body of a request for a data file."""

    def _pass_requests(self, client, server, doomed):
        with suppress(OSError):
            while data := client.recv(1 << 16):
                server.sendall(data)
                if not self.lost and re.match(DATA, data):
                    self.lost = 1
                    client.recv(1 << 16)  # the body comes when the server has asked for it
                    break
        for each in (client, server):
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)


@pytest.mark.one_case_in(3)
@pytest.mark.usefixtures("short_pauses")
@pytest.mark.parametrize("kind", ["parquet", "delta", "iceberg"])
def test_a_line_that_breaks_before_the_body_of_a_file_leaves_no_empty_one(s3, tmp_path, kind):
    with HeadOnly(s3.port) as line:
        scene = Scene(kind, s3, line, tmp_path)
        sw.Graph("g", sw.Replay("rows", [*map(row_of, range(10))]) >> scene.sink()).run_to_end()
    assert line.lost
    scene.check(10)


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
@forked_workers()
def test_each_row_is_there_once_after_killed_workers_and_other_numbers_of_shards(s3, s3_relay, tmp_path, kind):
    scene, random = Scene(kind, s3, s3_relay, tmp_path), Random(kind)

    async def progress(run):
        for pattern, more in ((CHUNK, 2), (DATA, 2), (b"", random.randint(1, 30))):
            await until(sees(s3_relay, pattern, more), during=run)

    async def main():
        for shards, ending in ((2, "stop"), (3, "suspend"), (2, "drain")):
            spread = sw.Reduce("spread", lambda _, row: row, initial=None, key="key")
            graph = sw.Graph("g", Steady("rows") >> spread >> scene.sink())
            run = graph.start(workers=2, shards=shards, store=tmp_path / "state.db", resume=True, checkpoint_every=0.2)
            try:
                await progress(run)
                victim = random.choice(run.status().shards)
                os.kill(int(victim.worker.rpartition(":")[2]), signal.SIGKILL)
                await until(
                    run.status,
                    lambda now, old=victim: now.shards[old.shard].epoch > old.epoch and now.ready,
                    during=run,
                )
                await progress(run)
                await (run.drain(120) if ending == "drain" else getattr(run, ending)())
            finally:
                await run.stop()
            run.raise_failure()
        return run.status().node("rows").position

    with another_writer(scene) as others:
        sent = asyncio.run(main())
    print(f"{kind}: {sent} rows, {len(others)} of others, {count(s3_relay, CHUNK)} chunks")
    scene.check(sent, others)
