"""RedisStream adds each row once, whatever fails."""

import asyncio
import time

import pytest
from ephemeral_port_reserve import reserve
from redis.crc import key_slot

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.redis.destination import counts_key
from streamweave_lab.errors import RunFailedError, ServerError
from tests.systems.failover import rows_sent_across_a_failover
from tests.systems.redis.runs import numbers, texts, write
from tests.systems.servers.redis import RedisProcess
from tests.waiting import until


def store(address, stream, first, end):
    destination = c.RedisStream("out", address, stream).destination()
    try:
        destination.write(sw.Pending("writer", bool(first), first, [*map(destination.row, numbers(first, end))], None))
    finally:
        destination.close()


def test_the_destination_keeps_its_promises(server):
    sw.testing.check_destination(
        lambda folder: c.RedisStream("out", server.address, folder.name), numbers(6), lambda f: server.read(f.name)
    )


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:run 'site':RuntimeWarning")
@pytest.mark.parametrize("restarts", [False, True])
def test_shards_skip_no_row_after_their_store_went_back(server, stream, tmp_path, restarts):
    sent = rows_sent_across_a_failover(c.RedisStream("out", server.address, stream), tmp_path, restarts=restarts)
    assert {(row["word"], int(row["count"])) for row in server.read(stream)} == sent


def test_many_rows_are_divided_among_scripts_and_a_repeat_adds_only_the_new_ones(server, stream):
    server.client.config_resetstat()
    store(server.address, stream, 0, 2_500)
    assert server.client.info("commandstats")["cmdstat_eval"]["calls"] == 3
    store(server.address, stream, 700, 3_100)
    assert server.read(stream) == numbers(3_100)


def test_a_script_that_fails_half_way_has_counted_what_it_added(server, stream):
    server.client.xadd(stream, {"n": "last"}, f"{2**64 - 1}-{2**64 - 4}")  # three ids are left
    with pytest.raises(ServerError, match="exhausted"):
        store(server.address, stream, 0, 5)
    added = server.read(stream)[1:]
    server.client.delete(stream)
    store(server.address, stream, 0, 5)
    assert (added, server.read(stream)) == (numbers(3), numbers(3, 5))


def test_no_row_is_added_if_its_count_cannot_be_kept(server, stream):
    server.client.execute_command("ACL SETUSER adder on >secret ~* +@all -hset")
    with pytest.raises(ServerError):
        store(server.address.replace("//", "//adder:secret@"), stream, 0, 5)
    assert server.read(stream) == []


def test_a_row_for_a_key_that_has_changed_its_type_is_not_counted(server, stream):
    server.client.set(stream, "x")
    with pytest.raises(ServerError, match="WRONGTYPE"):
        store(server.address, stream, 0, 5)
    server.client.delete(stream)
    store(server.address, stream, 0, 5)
    assert server.read(stream) == numbers(5)


@pytest.mark.parametrize("stream", ["clicks", "{shop}:clicks", "a{b}c{d}", "a{b"])
def test_the_counts_are_in_the_slot_of_their_stream(stream):
    assert key_slot(counts_key(stream).encode()) == key_slot(stream.encode())


def test_a_new_writer_removes_counts_that_were_not_used_for_a_month(server, stream):
    now, counts = int(time.time()), counts_key(stream)
    recent = {f"recent-{n}".encode(): f"5 {now - 29 * 86_400}" for n in range(5)}
    server.client.hset(counts, mapping=recent | {f"old-{n}": f"5 {now - 31 * 86_400}" for n in range(150)})
    store(server.address, stream, 0, 1)
    assert {*recent, b"writer"} <= set(server.client.hkeys(counts))
    assert server.client.hlen(counts) < 100


def test_max_length_keeps_the_newest_entries(server, stream):
    write(server, stream, numbers(2_500), max_length=7)
    assert server.read(stream) == numbers(2_493, 2_500)


def test_a_second_run_adds_its_rows(server, stream):
    for _ in range(2):
        write(server, stream, numbers(3))
    assert server.read(stream) == numbers(3) * 2


def test_rows_that_the_server_has_lost_fail_the_run_and_on_gap_continues_it(tmp_path):
    def start(**options):
        graph = sw.Graph("lost", sw.Queue("in") >> c.RedisStream("out", server.address, "out", **options))
        return graph.start(store=sw.SqliteStore(tmp_path / "state.db"), resume=True)

    async def add(run, n):
        await run["in"].put({"n": str(n)})
        await until(lambda: run["in"].position > n, during=run)
        await run.checkpoint()

    async def main():
        run = start()
        await add(run, 0)
        await until(lambda: server.read("out") == numbers(1), during=run)
        server.client.save()
        await add(run, 1)
        await until(lambda: not run["out"]._driver.unwritten, during=run)
        server.restart()
        await run["in"].put({"n": "2"})
        with pytest.raises(RunFailedError, match=r"has lost data: it had confirmed 2 rows.*now counts 1"):
            await run.done()
        run = start(on_gap="continue")
        await until(lambda: texts(run, "sink.gap"), during=run)
        await run.drain()
        assert server.read("out") == [{"n": "0"}, {"n": "2"}]

    with RedisProcess(durable=False) as server:
        asyncio.run(main())


@pytest.mark.parametrize("said", ["read only replica", "maxmemory"])
def test_a_replica_or_a_full_server_makes_the_run_wait(said):
    trouble, cure = {
        "read only replica": (f"REPLICAOF 127.0.0.1 {reserve()}", "REPLICAOF NO ONE"),
        "maxmemory": ("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"),
    }[said]

    async def main():
        server.client.execute_command(*trouble.split())
        run = sw.Graph("wait", sw.Replay("in", numbers(5)) >> c.RedisStream("out", server.address, "out")).start()
        await until(lambda: said in str(run.status().reasons), during=run)
        server.client.execute_command(*cure.split())
        await run.done()
        assert server.read("out") == numbers(5)

    with RedisProcess(durable=False) as server:
        asyncio.run(main())
