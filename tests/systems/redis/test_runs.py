"""Runs that read from and write to a real Redis."""

import asyncio
import signal
import time
from datetime import UTC, datetime

import pytest
from pydantic import SecretStr
from redis.exceptions import ExecAbortError

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.redis.connection import Connection
from streamweave_lab.errors import AwayError, RunFailedError, ServerError, StreamweaveError
from tests.systems.redis.runs import numbers, read, texts, write
from tests.systems.servers.redis import RedisProcess
from tests.systems.shared.handing_over import copy_with_hand_overs
from tests.waiting import until

PASSWORD = "p4ss-w0rd-7391"


class Shop(sw.Config):
    redis: c.RedisServer


@pytest.fixture(scope="module")
def guarded():
    with RedisProcess(durable=False, password=PASSWORD, tls=True) as process:
        process.add("clicks", numbers(3))
        yield process


def test_the_source_keeps_its_promises(server, stream):
    for name in "ab":
        server.add(stream + name, numbers(40))
    streams = [f"{stream}a", f"{stream}b"]
    assert len(sw.testing.check_source(lambda: c.Redis("in", server.address, streams, follow=False))) == 80


def test_reading_changes_nothing_on_the_server(server, stream):
    server.add(stream, numbers(3))
    changes = server.client.info("persistence")["rdb_changes_since_last_save"]
    read(server, stream)
    assert server.client.info("persistence")["rdb_changes_since_last_save"] == changes


@pytest.mark.parametrize(
    ("options", "first"),
    [
        ({"start": "1700000001000-0"}, 2),
        ({"start": 1700000001}, 1),
        ({"start": datetime.fromtimestamp(1700000001.5, UTC)}, 2),
        ({"start": "2023-11-14T23:13:21", "zone": "Europe/Berlin", "time": "n"}, 1),
        ({"start": 4e9}, 4),
        ({"start": "latest"}, 4),
    ],
)
def test_the_source_begins_at_a_time_or_after_an_id(server, stream, options, first):
    for n in range(4):
        server.client.xadd(stream, {"n": n}, f"{1700000000000 + 1000 * n}-0")
    assert [int(item["n"]) for item in read(server, stream, **options)[0]] == [*range(first, 4)]


def test_a_bounded_copy_into_its_own_stream_ends(server, stream):
    server.add(stream, numbers(5_000))
    source = c.Redis("in", server.address, stream, follow=False)
    sw.Graph("twice", source >> c.RedisStream("out", server.address, stream)).run_to_end()
    assert server.read(stream) == numbers(5_000) * 2


@pytest.mark.parametrize("shards", [None, 5])
def test_the_backlogs_of_several_streams_give_no_late_item(server, stream, shards):
    for part in range(3):
        server.add(f"{stream}-{part}", [{"at": n} for n in range(part, 3_600, 3)])
    source = c.Redis("in", server.address, [f"{stream}-{part}" for part in range(3)], follow=False, time="at")
    minutes = sw.Window("minutes", sw.count(), sw.Tumbling(seconds=60))
    run = sw.Graph("merge", source >> minutes >> sw.Collect("all")).run_to_end(shards=shards)
    assert [minute.value for minute in run["all"].items] == [60] * 60


def test_large_entries_are_read_a_few_at_a_time(server, stream):
    server.add(stream, [{"n": "x" * 2**17}] * 3)
    source = c.Redis("in", server.address, stream, follow=False)
    assert sw.Graph("large", source >> sw.Count("all")).run_to_end()["in"]._limit_for(1) <= 128


def test_a_missing_stream_or_a_key_of_another_type_fails_at_once(server, stream):
    with pytest.raises(StreamweaveError, match=f"has no stream '{stream}'.*wait_for_streams=True"):
        read(server, stream)
    server.client.lpush(stream, "x")
    with pytest.raises(StreamweaveError, match="is a list, not a stream"):
        read(server, stream)
    with pytest.raises(StreamweaveError, match="is a list, not a stream"):
        write(server, stream, [{"n": 1}])


@pytest.mark.parametrize("start", ["earliest", "latest"])
def test_a_stream_can_be_waited_for_and_silence_is_no_outage(server, stream, start):
    source = c.Redis("in", f"{server.address}?socket_timeout=0.5", stream, start=start, wait_for_streams=True)

    async def main():
        run = sw.Graph("wait", source >> sw.Collect("all")).start()
        await until(lambda: run["in"].backlog == 0 and run["in"]._is_reachable, during=run)
        await asyncio.sleep(0.7 if start == "earliest" else 0)
        server.add(stream, numbers(3))
        await until(lambda: run["all"].items == numbers(3), during=run)
        await run.drain()
        assert texts(run, "source.waiting") == []

    asyncio.run(main())


def test_latest_survives_a_crash_before_the_first_item(server, stream, tmp_path):
    server.add(stream, numbers(5))
    graph = sw.Graph("latest", c.Redis("in", server.address, stream, start="latest") >> sw.Collect("all"))

    async def main():
        run = graph.start(store=(store := sw.SqliteStore(tmp_path / "state.db")))
        await until(lambda: (saved := store.latest("latest")) and saved.epoch, during=run)
        await run.stop()
        server.add(stream, numbers(5, 8))
        run = graph.start(store=store, resume=True)
        await until(lambda: run["all"].items == numbers(5, 8), during=run)
        await run.drain()

    asyncio.run(main())


def test_a_copy_with_a_slow_step_is_suspended_stopped_and_resumed(server, stream, tmp_path):
    server.add(stream, numbers(3_000))
    pauses = [0.002]
    slow = sw.Map("slow", lambda item: (pauses and time.sleep(pauses[0])) or item)
    source, copy = c.Redis("in", server.address, stream, follow=False), f"{stream}-copy"
    graph = sw.Graph("copy", source >> slow >> c.RedisStream("out", server.address, copy))

    async def main():
        store = sw.SqliteStore(tmp_path / "state.db")
        for resume, end in ((False, "suspend"), (True, "stop")):
            run, more = graph.start(store=store, resume=resume), server.client.xlen(copy) + 50
            await until(lambda run=run, more=more: run["in"].position > more, during=run)
            await getattr(run, end)()
        assert 0 < server.client.xlen(copy) < 3_000
        server.add(stream, numbers(5))
        pauses.clear()
        await graph.start(store=store, resume=True).done()

    asyncio.run(main())
    assert server.read(copy) == numbers(3_000)


def test_the_backlog_stays_fresh_in_a_pause(server, stream):
    server.add(stream, numbers(3))

    async def main():
        run = sw.Graph("lag", c.Redis("in", server.address, stream) >> sw.Count("all")).start()
        await until(lambda: run["all"].count == 3, during=run)
        await run.pause()
        server.add(stream, numbers(3_000))
        await until(lambda: run["in"].backlog == 3_000, during=run)
        await run.stop()

    asyncio.run(main())


def test_a_gap_fails_the_run_and_on_gap_continues_it(server, stream, tmp_path):
    server.add(stream, numbers(3))

    def start(**options):
        graph = sw.Graph("gap", c.Redis("in", server.address, stream, **options) >> sw.Collect("all"))
        return graph.start(store=sw.SqliteStore(tmp_path / "state.db"), resume=True)

    async def main():
        run = start()
        await until(lambda: len(run["all"].items) == 3, during=run)
        await run.suspend()
        server.add(stream, numbers(3, 9))
        server.client.xtrim(stream, 2, approximate=False)
        with pytest.raises(RunFailedError, match=r'has lost 4 of the entries.*on_gap="continue"'):
            await start().done()
        run = start(on_gap="continue")
        await until(lambda: run["all"].items[-2:] == numbers(7, 9), during=run)
        await run.drain()
        assert len(texts(run, "source.gap")) == 1

    asyncio.run(main())


def test_a_run_waits_while_the_server_is_away_and_copies_each_entry_once(tmp_path):
    async def main(server):
        server.add("in", numbers(100))
        server.stop()
        graph = sw.Graph("copy", c.Redis("in", server.address, "in") >> c.RedisStream("out", server.address, "out"))
        run = graph.start(store=sw.SqliteStore(tmp_path / "state.db"))
        for count in (200, 300):
            await until(lambda: server.address in str(run.status().reasons), during=run)
            assert not run.status().ready
            server.start()
            server.add("in", numbers(count - 100, count))
            await until(lambda count=count: run["in"].position == count, during=run)
            server.stop(signal.SIGKILL)
        server.start()
        await run.drain()
        assert server.read("out") == numbers(300)

    with RedisProcess() as server:
        asyncio.run(main(server))


def test_a_server_that_loads_its_data_is_away():
    slowly = "--key-load-delay", "20000", "--loading-process-events-interval-bytes", "1024", "--rdbcompression", "no"

    async def main(server):
        run = sw.Graph("load", c.Redis("in", server.address, "in") >> sw.Count("all")).start()
        await until(lambda: run["all"].count == 1, during=run)
        server.client.mset({str(n): "x" * 1024 for n in range(100)})
        server.client.save()
        await asyncio.to_thread(server.restart)
        server.add("in", numbers(1))
        await until(lambda: run["all"].count == 2, during=run)
        await run.drain()
        assert server.client.info("errorstats")["errorstat_LOADING"]

    with RedisProcess(*slowly, durable=False) as server:
        server.add("in", numbers(1))
        asyncio.run(main(server))


@pytest.mark.parametrize("login", ["", ":wrong-7391@", "ada:wrong-7391@"])
def test_a_wrong_password_fails_at_once_and_is_not_shown(guarded, login):
    address = guarded.address.replace("//", f"//{login}")
    for attempt in (lambda: read(address, "clicks"), lambda: write(address, "out", [1])):
        with pytest.raises(StreamweaveError, match="refuses the user or the password") as failure:
            attempt()
        assert "7391" not in str(failure.getrepr(style="line").chain) + str(failure.value)


def test_a_user_needs_only_the_right_to_read_and_a_missing_right_is_named(guarded):
    guarded.client.execute_command("ACL SETUSER reader on >secret ~clicks +@read +multi +exec")
    address = guarded.address.replace("//", "//reader:secret@")
    assert read(address, "clicks")[0] == numbers(3)
    for attempt in (lambda: read(address, "other"), lambda: write(address, "clicks", [1])):
        with pytest.raises(StreamweaveError, match="give the user this right"):
            attempt()


@pytest.mark.parametrize("form", ["redis://:{password}@127.0.0.1:{port}/0", "unix://{socket}?db=0&password={password}"])
def test_the_password_of_an_address_is_used_and_never_shown(guarded, form, caplog):
    source = c.Redis("in", form.format(password=PASSWORD, **vars(guarded)), "clicks", follow=False)
    run = (graph := sw.Graph("secret", source >> sw.Count("all"))).run_to_end()
    assert run["all"].count == 3
    assert (
        PASSWORD
        not in f"{source!r} {source.server!r} {graph!r} {run.status().model_dump_json()} {run.events} {caplog.text}"
    )


def test_tls_checks_both_ends(guarded):
    def count(**files):
        config = Shop(redis=c.RedisServer(address=guarded.secure_address, password=SecretStr(PASSWORD), **files))
        source = c.Redis("in", lambda shop: shop.redis, "clicks", config=Shop, follow=False)
        return sw.Graph("tls", source >> sw.Count("all")).run_to_end(config=config)["all"].count

    assert count(ca_file=guarded.ca_file) == 3
    with pytest.raises(StreamweaveError, match="is not trusted"):
        count()
    guarded.client.config_set("tls-auth-clients", "yes")
    with pytest.raises(StreamweaveError, match="give cert_file and key_file"):
        count(ca_file=guarded.ca_file)
    assert count(ca_file=guarded.ca_file, cert_file=guarded.ca_file, key_file=guarded.key_file) == 3


@pytest.mark.long
def test_streams_are_copied_on_real_workers(guarded, tmp_path):
    address, names = guarded.address.replace("//", f"//:{PASSWORD}@"), [f"part-{part}" for part in range(4)]
    for part, name in enumerate(names):
        guarded.add(name, numbers(part, 2_000, 4))
    graph = sw.Graph("copy", c.Redis("in", address, names, follow=False) >> c.RedisStream("out", address, "copy"))

    async def main():
        await asyncio.wait_for(graph.start(workers=2, store=sw.SqliteStore(tmp_path / "state.db")).done(), 120)

    asyncio.run(main())
    assert sorted(guarded.read("copy"), key=lambda entry: int(entry["n"])) == numbers(2_000)


def test_hand_overs_without_a_store_copy_each_entry_once(server, stream):
    server.add(stream, numbers(80))
    copy_with_hand_overs(
        stream,
        lambda: c.Redis("in", server.address, stream, start="earliest"),
        lambda: c.RedisStream("out", server.address, f"{stream}-copy"),
        80,
    )
    assert server.read(f"{stream}-copy") == numbers(80)


def test_a_full_server_is_read_and_its_gaps_are_still_found():
    async def main(full):
        source = c.Redis("in", full.address, ["clicks", "later"], wait_for_streams=True, on_gap="continue")
        run = sw.Graph("g", source >> sw.Collect("all")).start()
        await until(lambda: len(run["all"].items) == 3000, during=run)
        assert texts(run, "source.waiting") == []
        full.client.delete("clicks")
        await until(lambda: texts(run, "source.gap"), during=run)
        full.client.config_set("maxmemory", 0)
        full.add("later", numbers(3000, 3001))
        await until(lambda: run["all"].items == numbers(3001), during=run)
        await run.stop()

    with RedisProcess(durable=False) as full:
        full.add("clicks", numbers(3000))
        full.client.set("text", 1)
        full.client.config_set("maxmemory", 1)
        with pytest.raises(RunFailedError, match="is a string, not a stream"):
            read(full, "text")
        asyncio.run(main(full))


@pytest.mark.parametrize(
    ("reason", "kind"), [("LOADING Redis is loading", AwayError), ("NOPERM no right", ServerError)]
)
def test_a_discarded_transaction_is_judged_by_its_reason(server, reason, kind):
    error = ExecAbortError(f"Transaction discarded because of: {reason}")
    assert type(Connection(c.RedisServer(address=server.address)).translate_error(error)) is kind
