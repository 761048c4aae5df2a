"""To write each row once, KafkaTopic keeps a count in Kafka, and a resume goes on from it or says why not."""

import asyncio
import json
from contextlib import closing
from threading import Event
from types import SimpleNamespace

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.kafka.writing import once
from streamweave_lab.connectors.kafka.writing.count import UNKNOWN, RowCount
from streamweave_lab.connectors.kafka.writing.rows import TopicLimits
from streamweave_lab.connectors.kafka.writing.transactions import Transactions
from streamweave_lab.errors import AwayError, RunFailedError, StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.testing.loop import run_virtual
from tests.systems.failover import rows_sent_across_a_failover
from tests.waiting import until


@pytest.fixture
def store(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "state.db")) as store:
        yield store


@pytest.fixture
def topic(kafka):
    return kafka.create_topic()


@pytest.fixture
def sink(kafka, topic):
    return lambda **options: c.KafkaTopic("out", kafka.address, topic, guarantee="effectively once", **options)


@pytest.fixture
def process(sink):
    """Makes the destination of another process, which may resume from a checkpoint."""
    made = []

    def make(checkpoint=None, **options):
        made.append(sink(**options).destination())
        if checkpoint is not None:
            made[-1].restore(checkpoint)
        return made[-1]

    yield make
    for each in made:
        each.close()


@pytest.fixture
def rows(topic):
    """Makes the rows of a checkpoint, which have their own numbers as values."""
    return lambda first, end: sw.Pending(
        topic, first > 0, first, [(b"%d" % n, b"k", None) for n in range(first, end)], None
    )


def events(run):
    return [event.event for event in run.status().events]


def groups(kafka, prefix):
    admin = kafka.admin()
    found = admin.list_consumer_groups().result(60).valid
    return [each.group_id for each in found if each.group_id.startswith(f"{prefix}-")]


def test_the_count_is_written_at_the_start_in_the_documented_form(kafka, topic, process, rows):
    process().write(rows(0, 0))
    with closing(Consumer(kafka.settings(group_id=f"streamweave-{topic}"))) as consumer:
        (found,) = consumer.committed([TopicPartition(topic, 0)], 60)
    stored = json.loads(found.metadata)
    assert (found.offset, stored) == (0, {"streamweave": 1, "by": stored["by"], "refused": []})


def test_a_quiet_run_writes_the_count_again_when_that_is_due(sink, store, monkeypatch):
    counts, commit = [], Transactions.commit
    monkeypatch.setattr(Transactions, "commit", lambda *given: counts.append(given[2].rows) or commit(*given))

    async def main():
        run = sw.Graph("g", sw.Replay("n", [1, 2], every=1e6) >> sink()).start(store=store)
        await asyncio.sleep(1000)
        assert counts == [0, 1]
        later = SYSTEM_CLOCK.now() + once.RENEW_SECONDS
        monkeypatch.setattr(once, "SYSTEM_CLOCK", SimpleNamespace(now=lambda: later))
        await asyncio.sleep(2000)
        assert counts == [0, 1, 1]
        await run.stop()

    run_virtual(main())


def test_a_write_that_is_repeated_adds_nothing(kafka, topic, process, rows):
    first = process()
    for pending in (rows(0, 3), rows(0, 3), rows(0, 5), rows(0, 3), rows(5, 6)):
        first.write(pending)
    process(rows(5, 8)).write(rows(5, 8))
    assert kafka.read(topic) == list(range(8))


def test_a_resume_ends_the_open_transaction_of_a_killed_process(kafka, topic, sink, process, rows):
    killed = Transactions(sink(), TopicLimits(), f"streamweave-{topic}", timeout_seconds=60)
    with closing(killed):
        killed.take_over()
        killed._producer.begin_transaction()
        killed.send(rows(0, 2).rows)
        killed.wait(60)
        process(rows(0, 3)).write(rows(0, 3))
        assert kafka.read(topic) == [0, 1, 2]
    assert len(kafka.messages(topic, isolation="read_uncommitted")) == 5


@pytest.mark.parametrize("has_committed", [False, True])
def test_a_commit_with_an_unknown_error_is_tried_again_and_its_rows_are_written_once(
    kafka, topic, process, rows, monkeypatch, has_committed
):
    def fail_at_the_commit(transactions, call):
        is_commit = call == transactions._producer.commit_transaction
        if has_committed or not is_commit:
            call(60)
        if is_commit:
            raise KafkaException(KafkaError(KafkaError.UNKNOWN))

    writer = process()
    with monkeypatch.context() as patch:
        patch.setattr(Transactions, "_call_with_timeout", fail_at_the_commit)
        with pytest.raises(AwayError, match="Unknown broker error"):
            writer.write(rows(0, 3))
    writer.write(rows(0, 3))
    assert kafka.read(topic) == [0, 1, 2]


def test_a_call_that_ignores_its_timeout_is_left_behind_and_its_rows_are_written_once(kafka, topic, process, rows):
    class Hanging:
        def __init__(self, producer):
            self.producer = producer

        def __getattr__(self, name):
            return getattr(self.producer, name)

        def __len__(self):
            return len(self.producer)

        def send_offsets_to_transaction(self, *_):  # as librdkafka's does if the broker goes down meanwhile
            is_over.wait()

    is_over, destination = Event(), process()
    destination.write(rows(0, 2))
    transactions = destination._transactions
    transactions._producer, transactions.timeout_seconds = Hanging(transactions._producer), 2
    try:
        with pytest.raises(AwayError, match="committing has taken more than 2 s"):
            destination.write(rows(2, 4))
        destination.write(rows(2, 4))
    finally:
        is_over.set()
    assert kafka.read(topic) == [0, 1, 2, 3]


def test_the_long_patience_from_an_outage_ends_with_the_first_quick_commit(process, rows):
    destination = process()
    destination._timeout_seconds = 64.0
    destination.write(rows(0, 2))
    assert destination._transactions.timeout_seconds < 64


def test_a_transaction_that_hangs_on_the_count_is_named_and_the_sink_goes_on_after_its_abort(
    kafka, topic, process, rows
):
    process().write(rows(0, 2))
    hanging = Producer(kafka.settings(transactional_id=f"hanging-{topic}"))  # the sink cannot fence another id
    hanging.init_transactions(60)
    hanging.begin_transaction()
    with closing(Consumer(kafka.settings(group_id=f"streamweave-{topic}"))) as group:
        hanging.send_offsets_to_transaction([TopicPartition(topic, 0, 4)], group.consumer_group_metadata(), 60)
    destination = process(rows(2, 4))
    destination._timeout_seconds = 3.0
    with pytest.raises(AwayError, match=rf"not ended a transaction in the group 'streamweave-{topic}'.*find-hanging"):
        destination.write(rows(2, 4))
    hanging.abort_transaction(60)
    destination.write(rows(2, 4))
    assert kafka.read(topic) == [0, 1, 2, 3]


def test_a_stale_process_that_fences_the_new_one_only_delays_it(kafka, topic, process, rows, capfd):
    stale, new = process(rows(0, 3)), process(rows(0, 3))
    new.write(rows(0, 3))
    stale.write(rows(0, 3))
    with pytest.raises(AwayError, match="has ended the transaction"):
        new.write(rows(3, 5))
    new.write(rows(3, 5))
    assert kafka.read(topic) == list(range(5))
    assert not capfd.readouterr().err


def test_of_two_runs_that_resume_from_copies_of_a_store_one_fails_and_skips_nothing(kafka, topic, process, rows):
    one, other = process(rows(0, 2)), process(rows(0, 2))
    one.write(rows(0, 2))
    other.write(rows(0, 2))
    other.write(rows(2, 4))
    with pytest.raises(AwayError):
        one.write(rows(2, 9))
    with pytest.raises(StateError, match="another run has resumed from the same checkpoints"):
        one.write(rows(2, 9))
    assert kafka.read(topic) == list(range(4))


def test_two_deployments_of_the_same_graph_do_not_fence_each_other(kafka, topic, process, rows):
    processes = {f"{topic}-{name}": process() for name in "ab"}
    for pending in (rows(0, 1), rows(1, 3)):
        for writer, each in processes.items():
            each.write(pending._replace(writer=writer))
    assert kafka.read(topic) == [0, 0, 1, 2, 1, 2]


def test_another_process_reports_a_refused_row_again(kafka, topic, process, rows):
    pending = rows(0, 2)
    pending.rows[1] = (b"x" * 2_000_000, b"k", (("h", b"1"),))
    assert list(process().write(pending).refused) == [1]
    again = process(pending)
    assert "MSG_SIZE_TOO_LARGE" in str(again.write(pending).refused[1])
    assert again.item(pending.rows[1]) == c.Message(b"x" * 2_000_000, topic, key=b"k", headers={"h": b"1"})
    assert kafka.read(topic) == [0]


def test_refusals_that_do_not_fit_into_the_count_become_a_range_in_doubt():
    refused = {10**15 + 2 * n: "_INVALID_DIFFERENT_RECORD" for n in range(1000)}
    metadata = RowCount(10**16, refused, "f" * 32).metadata()
    stored = RowCount.parse(10**16, metadata)
    assert len(metadata) <= 4096
    assert stored.refused.keys() >= refused.keys()
    assert all(why == UNKNOWN for number, why in stored.refused.items() if number not in refused)


@pytest.mark.parametrize("metadata", [None, "", "[]", "3", '{"streamweave":2}', '{"streamweave":1,"refused":[1]}'])
def test_an_offset_that_another_program_has_set_is_no_count(metadata):
    assert RowCount.parse(5, metadata) is None


def test_a_resume_with_rows_whose_count_is_gone_is_refused_and_the_remedy_works(kafka, topic, sink, store, monkeypatch):
    def graph(**options):
        return sw.Graph("g", sw.Replay("n", range(4), every=0.7) >> sink(prefix=topic, **options))

    def crash(*given):
        commit(*given)
        if given[2].rows:
            raise RuntimeError("crash")

    commit = Transactions.commit
    with monkeypatch.context() as patch:
        patch.setattr(Transactions, "commit", crash)
        with pytest.raises(RunFailedError, match="crash"):
            graph().run_to_end(store=store)
    admin = kafka.admin()
    assert kafka.read(topic) == [0, 1]
    for deleted in admin.delete_consumer_groups(groups(kafka, topic)).values():
        deleted.result(60)
    for _ in range(2):
        with pytest.raises(StateError, match=r'has no count .* 2 rows may be there or not; .* on_doubt="repeat"'):
            graph().run_to_end(store=store, resume=True)
    assert "sink.count_changed" in events(graph(on_doubt="repeat").run_to_end(store=store, resume=True))
    assert "sink.count_changed" not in events(graph().run_to_end(store=store, resume=True))
    assert kafka.read(topic) == [0, 1, 0, 1, 2, 3]


def test_a_resume_without_rows_needs_no_count_and_says_that_it_was_gone(kafka, topic, sink, store):
    sw.Graph("g", sw.Replay("n", range(2)) >> sink()).run_to_end(store=store)
    run = sw.Graph("g", sw.Replay("n", range(4)) >> sink(prefix="other")).run_to_end(store=store, resume=True)
    assert "sink.count_changed" in events(run)
    assert kafka.read(topic) == [0, 1, 2, 3]


def test_a_resume_from_an_older_checkpoint_is_refused_and_the_remedy_skips_nothing(kafka, topic, sink, store):
    def graph(**options):
        return sw.Graph("g", sw.Replay("n", range(3)) >> sink(**options))

    graph().run_to_end(store=store)
    with pytest.raises(RunFailedError, match=r'has 3 rows from after the checkpoint.* on_doubt="repeat"'):
        graph().run_to_end(store=store, resume=1)
    run = graph(on_doubt="repeat").run_to_end(store=store, resume=1)
    assert "sink.count_changed" in events(run)
    assert "sink.rows_skipped" not in events(run)
    assert kafka.read(topic) == [0, 1, 2] * 2


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:run 'site':RuntimeWarning")
def test_shards_skip_no_row_after_their_store_went_back(kafka, topic, sink, tmp_path):
    sent = rows_sent_across_a_failover(sink(), tmp_path)
    assert {(row["word"], row["count"]) for row in kafka.read(topic)} == sent


def test_going_back_to_a_savepoint_writes_the_later_rows_again(kafka, topic, sink, store):
    async def main():
        run = graph.start(store=store)
        await asyncio.sleep(2.5)
        await run.savepoint("before")
        await asyncio.sleep(3)
        await run.suspend()

    graph = sw.Graph("g", sw.Replay("n", range(8), every=1) >> sink())
    run_virtual(main())
    assert kafka.read(topic) == list(range(6))
    graph.run_to_end(store=store, resume="before")
    found = kafka.read(topic)
    assert found == [*range(6), *range(min(3, found[6]), 8)]


@pytest.mark.long
def test_a_run_may_move_between_one_loop_and_workers_and_go_back_there(kafka, topic, sink, store):
    async def part(end, **options):
        before = len(kafka.read(topic))
        run = graph.start(store=store, **options)
        await run.started()
        await until(lambda: asyncio.to_thread(kafka.read, topic), lambda rows: len(rows) >= before + 50, during=run)
        await (run.savepoint("before") if end == "savepoint" else asyncio.sleep(0))
        await (run.stop() if end == "stop" else run.suspend())
        assert run.failure is None
        return kafka.read(topic)

    graph = sw.Graph("g", sw.Replay("n", range(10**6), every=0.01) >> sink())
    for end, options in (
        ("stop", {}),
        ("stop", {"resume": True, "workers": 2, "shards": 2}),
        ("suspend", {"resume": True, "workers": 2, "shards": 3}),
        ("savepoint", {"resume": True}),
        ("suspend", {"resume": True}),
    ):
        found = asyncio.run(part(end, **options))
        assert sorted(found) == list(range(len(found)))
    again = asyncio.run(part("suspend", resume="before", workers=2, shards=2))[len(found) :]
    assert min(again) < len(found)
    assert sorted(again) == list(range(min(again), max(again) + 1))


@pytest.mark.long
@pytest.mark.parametrize("order", [1, -1])
def test_the_guarantee_may_change_at_a_resume(kafka, topic, store, order):
    for count, guarantee in zip((3, 6), ["at least once", "effectively once"][::order], strict=True):
        sink = c.KafkaTopic("out", kafka.address, topic, guarantee=guarantee)
        sw.Graph("g", sw.Replay("n", range(count)) >> sink).run_to_end(store=store, resume=count > 3)
    assert kafka.read(topic) == list(range(6))


@pytest.mark.long
def test_the_destination_passes_the_check_with_crashes_and_stale_writers(kafka):
    topics = {}

    def make(folder):
        if folder not in topics:
            topics[folder] = kafka.create_topic()
        return c.KafkaTopic("out", kafka.address, topics[folder], guarantee="effectively once")

    sw.testing.check_destination(make, range(6), lambda folder: kafka.read(topics[folder]))
