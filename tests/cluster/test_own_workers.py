"""Only their owner can use the scheduler and the workers that `workers=` starts."""

import os
import subprocess
import sys
from importlib.metadata import entry_points

import httpx
import psutil
import pytest
from distributed import Client

from streamweave_lab.cluster import owner_only
from streamweave_lab.cluster.local_workers import LocalWorkers

pytestmark = [
    pytest.mark.systems,
    pytest.mark.skipif(not owner_only.IS_AVAILABLE, reason="other systems have plain TCP"),
]

ANOTHER_USER = """
import os, socket, sys
os.setuid(65534)
for address in sys.argv[1:]:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect("\\0streamweave-" + address.rpartition(":")[2])
        print(len(connection.recv(1)))
"""


@pytest.fixture(scope="module")
def workers():
    workers = LocalWorkers(1)
    workers.address()
    yield workers
    workers.close()


@pytest.fixture(scope="module")
def addresses(workers):
    """Those of the scheduler and the worker, as the owner's plain Client learns them."""
    with Client(workers.address(), set_as_default=False) as client:
        assert client.submit(os.getuid).result(60) == os.getuid()
        (worker,) = client.scheduler_info()["workers"]
    return [workers.address(), worker]


@pytest.mark.skipif(os.name != "posix" or os.geteuid() != 0, reason="only root can start a process of another user")
def test_another_user_gets_no_answer_from_the_scheduler_or_a_worker(addresses):
    def bytes_received(program):
        command = [sys.executable, "-S", "-c", program, *addresses]
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout.split()

    assert bytes_received(ANOTHER_USER) == ["0", "0"]
    assert bytes_received(ANOTHER_USER.replace("os.setuid(65534)", "")) == ["1", "1"]


def test_a_client_of_another_user_is_told_whose_workers_these_are(workers, monkeypatch):
    another = os.geteuid() + 1
    monkeypatch.setattr(os, "geteuid", lambda: another)
    with pytest.raises(OSError, match="belongs to another user"):
        Client(workers.address(), set_as_default=False)


def test_every_port_is_on_loopback_and_has_only_the_health_route(workers):
    supervisor = psutil.Process(workers._process.pid)
    sockets = [
        each for one in (supervisor, *supervisor.children(recursive=True)) for each in one.net_connections("inet")
    ]
    places = [each.laddr for each in sockets if each.status == psutil.CONN_LISTEN]
    assert [place.ip for place in places] == ["127.0.0.1"] * 2
    for place in places:
        with httpx.Client(base_url=f"http://127.0.0.1:{place.port}", trust_env=False, verify=False, timeout=60) as http:
            assert http.get("/health").text == "ok"
            for route in (
                "/metrics",
                "/json/identity.json",
                "/info/main/logs.html",
                "/statics/css/base.css",
                "/status",
            ):
                assert http.get(route).status_code == 404


def test_dask_finds_the_transport_without_an_option():
    (found,) = entry_points(group="distributed.comm.backends", name=owner_only.SCHEME)
    assert found.load() is owner_only.OwnerOnly
