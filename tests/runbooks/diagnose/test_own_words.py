"""Names, paths and errors that are made of our own words change no diagnosis, readiness or exit code."""

from __future__ import annotations

import asyncio
import errno
import json
import pickle
import sqlite3
from contextlib import closing
from dataclasses import asdict, replace

import pytest

import streamweave_lab as sw
from streamweave_lab.cli.exit_codes import Exit, exit_code
from streamweave_lab.errors import AwayError, StateError
from streamweave_lab.http.client import decoding
from streamweave_lab.ops.logs import records
from streamweave_lab.recording.entries import EVENT, HEARTBEAT, RecordEntry
from streamweave_lab.runbooks.diagnose import Observations, judge
from streamweave_lab.runbooks.diagnose.gathering import with_store
from streamweave_lab.state.outages import problem_code
from streamweave_lab.status import health
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.explain import explain
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.shards.combined import combine
from streamweave_lab.testing.loop import run_virtual
from tests.runbooks.diagnose.test_judging import NOW, orders, watched

NAMES = ["visits", "connections", "draining", "readonly", "locked", "mail.send"]
WORDS = [
    "no space left",
    "it has lost this store",
    "it is damaged",
    "it is locked, and cannot be reached",
    "its worker died",
    "its end is not in a checkpoint",
]
NEWER_FIELDS = {"reason_facts", "problem_code", "code", "subject", "seconds", "blocking_node", "traits"}


class Unsaveable(sw.Sink):
    def on_item(self, item):
        pass

    def snapshot(self):
        return {"rule": lambda item: item}


def status_after(seconds, graph, **options):
    async def main():
        run = graph.start(**options)
        await asyncio.sleep(seconds)
        status = run.status()
        await run.stop()
        return status

    return run_virtual(main())


def over_http(status, *, as_older=False):
    lacking = NEWER_FIELDS if as_older else set()

    def without_newer(part):
        gone = lacking if "event" in part else lacking - {"seconds"}
        return {name: value for name, value in part.items() if name not in gone}

    return decoding.status(json.loads(status.model_dump_json(), object_hook=without_newer), "the run", None)


def cause_in(status):
    return judge(Observations(status.taken_at, status)).cause


def causes_of_failure(error, folder):
    """Return the causes that the Status, the record and the log each give for a node that raises `error`."""

    def check(_):
        raise error

    async def main():
        run = sw.Graph("shop", orders() >> sw.ForEach("check", check)).start(store=store)
        with pytest.raises(sw.errors.RunFailedError):
            await run.done()
        return run.status()

    store = str(folder / "state.db")
    status = asyncio.run(main())
    assert exit_code(status) is Exit.FAILED
    lines = (
        records.fields(records.WaitingEvent("shop", each, each.at), items=True) for each in reversed(status.events)
    )
    down = Observations(status.taken_at)
    logged = replace(down, log="\n".join(map(json.dumps, lines)))
    return {cause_in(over_http(status)), judge(with_store(down, store, None)).cause, judge(logged).cause}


@pytest.mark.parametrize(("name", "words"), list(zip(NAMES, WORDS, strict=True)))
def test_a_state_that_cannot_be_saved_is_a_failed_checkpoint_under_any_name(name, words, tmp_path):
    graph = sw.Graph(name, orders() >> Unsaveable(name))
    status = status_after(3, graph, store=tmp_path / f"{words}.db", checkpoint_every=1)
    assert (cause_in(over_http(status)), status.ready) == ("checkpoint fails", True)


@pytest.mark.parametrize("words", WORDS)
def test_the_words_of_a_users_error_do_not_blame_the_store(words, tmp_path):
    assert causes_of_failure(ValueError(words), tmp_path) == {"node failed"}


def test_a_full_disk_is_known_by_its_number_in_any_language(tmp_path):
    assert causes_of_failure(OSError(errno.ENOSPC, "Kein Platz"), tmp_path) == {"disk full"}


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        *((StateError(words), "checkpoint fails") for words in WORDS),
        (OSError(errno.ENOSPC, "Kein Platz"), "disk full"),
        (ConnectionResetError("no space left"), "store away"),
    ],
)
def test_a_failed_write_has_the_cause_of_its_error_also_on_shards(error, cause, tmp_path, monkeypatch):
    def write(*_):
        raise error

    monkeypatch.setattr("streamweave_lab.state.lease.Lease.write", write)
    graph = sw.Graph("shop", orders() >> sw.Count("out"))
    status = status_after(3, graph, store=tmp_path / "state.db", checkpoint_every=1)
    assert {cause_in(status), cause_in(combine(graph, {0: status}))} == {cause}


@pytest.mark.parametrize("name", ["tens", "draining"])
def test_windows_that_a_finished_job_has_closed_are_no_trouble_under_any_name(name, tmp_path):
    def graph(items):
        window = sw.Window(name, sw.count(), sw.Tumbling(seconds=10))
        return sw.Graph("shop", sw.Replay("orders", range(items), every=1, time=float) >> window >> sw.Count("out"))

    graph(10).run_to_end(store=tmp_path / "state.db")
    status = status_after(3, graph(100), store=tmp_path / "state.db", resume=True)
    found = judge(Observations(status.taken_at, status))
    assert (found.cause, [each.cause for each in found.hints]) == ("healthy", ["windows cut by a drain"])


@pytest.mark.parametrize("as_older", [False, True])
def test_a_probe_leaves_out_the_item_of_a_hanging_call_whatever_it_says(as_older):
    async def pay(_):
        await asyncio.Event().wait()

    graph = sw.Graph("shop", sw.Replay("orders", ["key; its item is pay waits: key"]) >> sw.ForEach("pay", pay))
    status = over_http(status_after(40, graph), as_older=as_older)
    assert cause_in(status) == "hanging item"
    assert ["key" in reason for reason in (*status.reasons, *health.public_reasons(status))] == [True, False]


def test_an_empty_subclass_gets_the_same_diagnosis_and_advice():
    async def pay(_):
        await asyncio.sleep(3)

    def found(replay, keep, each):
        slow = replay("orders", range(1000), every=1) >> each("pay", pay, concurrency=1)
        closed = orders("visits") >> keep("early", lambda n: n < 40) >> sw.Count("out")
        diagnoses = judge(watched(slow)), judge(watched(closed))
        return [[each.cause for each in (*said.findings, *said.hints, *said.advice)] for said in diagnoses]

    classes = sw.Replay, sw.Filter, sw.ForEach
    subclasses = (type("Window", (each,), {}) for each in classes)
    assert found(*subclasses) == found(*classes) == [["slow node", "slots"], ["changed share"]]


@pytest.mark.parametrize("name", ["mail", "mail.send", "a.to.b.receive"])
def test_a_node_that_is_named_like_a_hidden_one_keeps_its_failure_on_shards(name):
    graph = sw.Graph("shop", orders() >> sw.ForEach(name, lambda n: 1 / (n - 1)))
    assert cause_in(combine(graph, {0: status_after(3, graph)})) == "node failed"


def test_a_delay_is_said_to_wait_for_the_clock():
    status = status_after(5.5, sw.Graph("shop", orders() >> sw.Delay("later", 60) >> sw.Count("out")))
    assert (
        explain(status)
        .of("frontier")[0]
        .sentence.endswith("later holds 6 items until their time on the clock has come")
    )


def test_errors_have_their_codes_by_class_number_and_cause(tmp_path):
    class OddError(Exception):
        errno = property(lambda _: 1 / 0)

    with closing(sqlite3.connect(tmp_path / "a")) as one, closing(sqlite3.connect(tmp_path / "a", timeout=0)) as other:
        one.execute("BEGIN IMMEDIATE")
        with pytest.raises(sqlite3.OperationalError) as locked:
            other.execute("BEGIN IMMEDIATE")
    wrapped = StateError("it is damaged")
    wrapped.__cause__ = locked.value
    errors = {
        "locked": wrapped,
        "damaged": pickle.loads(pickle.dumps(StateError("", code="damaged"))),  # as a worker sends it
        "not_writable": OSError(errno.EROFS, ""),
        "away": AwayError("disk is full"),
        "interrupted": KeyboardInterrupt(),
        "other": OddError(),
    }
    assert [*map(problem_code, errors.values())] == [*errors]


@pytest.mark.parametrize(
    ("reason", "cause"),
    [
        ("out waits: it is away", "server away"),
        ("shard 1: out waits: it is away", "server away"),
        ("shard 1: the run waits: database is locked", "store away"),
        ("out waits: No space left on device", "disk full"),
    ],
)
def test_an_outage_of_an_older_release_is_read_from_its_sentence(reason, cause):
    status = status_after(1, sw.Graph("shop", orders() >> sw.Count("out")))
    status = status.model_copy(update={"ready": False, "reasons": (reason,), "causes": ("outage",)})
    assert cause_in(over_http(status, as_older=True)) == cause


def test_ends_and_events_in_an_older_record_are_read_from_their_sentences():
    end = asdict(RunEnd("failed", summary="has failed: the run of 'shop' has lost this store"))
    del end["problem_code"]
    assert RecordEntry.of(HEARTBEAT, NOW, end).value(RunEnd).problem_code == "store_lost"
    stall = {
        "at": NOW,
        "event": "loop.stalled",
        "level": "warning",
        "message": "node a blocked the event loop for 2.5 s",
    }
    event = RecordEntry.of(EVENT, NOW, stall).value(EventStatus)
    assert (event.subject, event.seconds) == ("a", 2.5)


@pytest.mark.parametrize(
    ("why", "code"), [("Disk quota exceeded", "disk_full"), ("File too large", "disk_full"), ("Bad address", "other")]
)
def test_a_quota_of_postgres_is_a_full_disk_although_it_comes_as_an_internal_error(why, code):
    errors = pytest.importorskip("psycopg.errors")
    text = f'could not extend file "base/5/16384": {why}'
    assert problem_code(errors.lookup("XX000")(text)) == code
    assert problem_code(errors.UniqueViolation(text)) == "other"
