"""Served runs: one of this process with a client that has the token, and runs of real processes."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator
from pathlib import Path

import httpx
import pytest

from streamweave_lab import LocalRun
from streamweave_lab.http.client.attached import attached
from streamweave_lab.http.server.access import Limits
from streamweave_lab.http.server.server import Server, serve
from tests.http.helpers import NO_TLS, TOKEN, Process, Speed, running


@pytest.fixture(autouse=True)
def detached_afterwards() -> Iterator[None]:
    """Detach every remote run that the test has left attached."""
    yield
    for run in attached().values():
        run.detach()


@pytest.fixture
def run(tmp_path: Path) -> Iterator[LocalRun]:
    """An endless run that is configured by a file."""
    (tmp_path / "speed.toml").write_text("schema_version = 1\nlimit = 10\n")
    with running("endless", Speed.load(tmp_path / "speed.toml", environ={})) as started:
        yield started


@pytest.fixture(scope="module")
def steady() -> Iterator[Server]:
    """A server of a run that its tests leave as it is."""
    unlimited = Limits(rate=1e6, burst=1_000_000, wrong_tokens=1e6)
    with running("steady", Speed()) as run, serve(run, token=TOKEN, limits=unlimited) as served:
        yield served


def client_of(server: Server) -> httpx.Client:
    return httpx.Client(base_url=server.url, headers={"Authorization": f"Bearer {TOKEN}"}, timeout=60, verify=NO_TLS)


@pytest.fixture
def asking(steady: Server) -> Iterator[httpx.Client]:
    """A client of the steady server, with the token."""
    with client_of(steady) as client:
        yield client
        assert steady.run.status().state == "running", "whatever was sent, the run continues"


@pytest.fixture
def limits() -> Limits:
    """The limits of `server`; a test that needs others overrides this fixture."""
    return Limits()


@pytest.fixture
def server(run: LocalRun, limits: Limits) -> Iterator[Server]:
    with serve(run, token=TOKEN, limits=limits) as served:
        yield served


@pytest.fixture
def client(server: Server) -> Iterator[httpx.Client]:
    """A client of `server`, with the token."""
    with client_of(server) as asking:
        yield asking


@pytest.fixture
def dial(server: Server) -> Iterator[Callable[[], socket.socket]]:
    """Open a bare connection to `server`, to send what an HTTP client would not."""
    opened: list[socket.socket] = []

    def connect() -> socket.socket:
        opened.append(socket.create_connection(("127.0.0.1", server.port), timeout=60))
        return opened[-1]

    yield connect
    for each in opened:
        each.close()


@pytest.fixture
def process(tmp_path: Path) -> Iterator[Process]:
    """A process that serves a run for this test alone."""
    served = Process(tmp_path)
    served.start()
    yield served
    served.kill()


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Process]:
    """A process that serves a run for all tests of a file; they leave it as they found it."""
    served = Process(tmp_path_factory.mktemp("shared"))
    served.start()
    yield served
    served.kill()
