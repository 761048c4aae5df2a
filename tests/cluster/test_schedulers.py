"""`cluster=` takes an address, a Client or a cluster object."""

import asyncio
import subprocess
from contextlib import suppress
from importlib import import_module
from types import SimpleNamespace

import pytest
from distributed import Client, LocalCluster, Security
from distributed.comm import CommClosedError, connect, listen

import streamweave_lab as sw

pytestmark = pytest.mark.systems

HERE = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "scheduler_kwargs": {"dashboard": False}}
GRAPH = sw.Graph("given", sw.Replay("n", [1, 2, 3]) >> sw.Count("seen"))


def certificates(folder):
    key, certificate = str(folder / "key"), str(folder / "certificate")
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
         "-subj", "/CN=test", "-keyout", key, "-out", certificate],
        check=True, capture_output=True,
    )  # fmt: skip
    files = {"key": key, "cert": certificate}
    roles = {f"tls_{role}_{kind}": files[kind] for role in ("client", "scheduler", "worker") for kind in files}
    return Security(require_encryption=True, tls_ca_file=certificate, **roles)


def test_a_cluster_object_and_its_clients_lend_their_certificates_and_stay_open(tmp_path):
    store = sw.SqliteStore(tmp_path / "state.db")

    async def count_on(cluster):
        run = GRAPH.start(cluster=cluster, shards=1, store=store)
        await run.done()
        return run["seen"].count

    async def with_asynchronous_client(cluster):
        async with Client(cluster.scheduler_address, security=cluster.security, asynchronous=True) as client:
            assert await count_on(client) == 3
            assert await client.submit(abs, -1) == 1

    with LocalCluster(n_workers=1, processes=False, protocol="tls", security=certificates(tmp_path), **HERE) as cluster:
        assert asyncio.run(count_on(cluster)) == 3
        asyncio.run(with_asynchronous_client(cluster))
        with Client(cluster) as client:
            assert asyncio.run(count_on(client)) == 3
            assert client.submit(abs, -1).result(60) == 1
    for closed in (client, cluster):
        with pytest.raises(ValueError, match="is closed; make a new one"):
            GRAPH.start(cluster=closed, store=store)
    store.close()


@pytest.mark.parametrize(
    ("cluster", "error", "said"),
    [
        (SimpleNamespace(scheduler_address="tcp://192.0.2.1:8786"), ValueError, "without TLS"),
        (SimpleNamespace(scheduler_address="inproc://127.0.0.1/1/1"), ValueError, "leave out processes=False"),
        ("inproc://127.0.0.1/1/1", ValueError, "leave out processes=False"),
        (SimpleNamespace(scheduler_address="<Not Connected>"), ValueError, "has no scheduler yet"),
        (SimpleNamespace(scheduler_info=dict, scheduler=None), ValueError, "with `await` if it is asynchronous"),
        (4, TypeError, "not int; for a number of processes on this machine, use workers="),
        (LocalCluster, TypeError, "not the class LocalCluster"),
    ],
)
def test_a_cluster_that_cannot_be_used_is_refused_before_any_connection(cluster, error, said):
    with pytest.raises(error, match=said):
        GRAPH.start(cluster=cluster)  # without a store, so it could not get as far as connecting


def test_a_write_to_a_worker_that_has_gone_leaves_the_other_tls_connections_open(tmp_path):
    import_module("streamweave_lab.cluster.dask")  # as the scheduler's `--preload` does
    security, accepted = certificates(tmp_path), asyncio.Queue()

    async def both_ends(scheduler):
        worker = await connect(scheduler.contact_address, **security.get_connection_args("worker"))
        return worker, await accepted.get()

    async def hear_the_healthy_worker():
        async with listen("tls://127.0.0.1", accepted.put, **security.get_listen_args("scheduler")) as scheduler:
            gone, to_gone = await both_ends(scheduler)
            healthy, to_healthy = await both_ends(scheduler)
            gone.abort()
            with suppress(CommClosedError):
                while True:  # the system accepts the first write
                    await to_gone.write("are you there?")
            heard, _ = await asyncio.gather(to_healthy.read(), healthy.write("still here"))
            healthy.abort()
            to_healthy.abort()
            return heard

    assert asyncio.run(hear_the_healthy_worker()) == "still here"
