"""Connections: silent clients, unusual but legal probes, and certificates that are renewed."""

from __future__ import annotations

import gc
import shutil
import socket
import ssl
import subprocess
import warnings
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from streamweave_lab import LocalRun
from streamweave_lab.http.server.access import Limits
from streamweave_lab.http.server.certificate import Certificate
from streamweave_lab.http.server.server import serve
from tests.http.helpers import TOKEN
from tests.messages import mentions
from tests.waiting import wait_until

EC = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")
RSA = ("rsa:2048",)
Made = Callable[..., tuple[str, str]]


@pytest.fixture
def made(tmp_path: Path) -> Made:
    """Write a certificate of that name and its key; the paths of both."""

    def make(name: str, *kind: str) -> tuple[str, str]:
        cert, key = str(tmp_path / f"{name}.pem"), str(tmp_path / f"{name}.key")
        to = ["-subj", f"/CN={name}", "-keyout", key, "-out", cert]
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", *(kind or EC), "-nodes", *to], check=True, capture_output=True
        )
        return cert, key

    return make


def shown(port: int) -> bytes:
    """The certificate that a new connection meets."""
    trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection(("127.0.0.1", port), 20) as plain, trusting.wrap_socket(plain) as connection:
        found = connection.getpeercert(binary_form=True)
    assert found is not None
    return found


def der(cert: str) -> bytes:
    return ssl.PEM_cert_to_DER_cert(Path(cert).read_text())


@pytest.mark.systems
def test_new_connections_meet_a_renewed_certificate_and_a_broken_one_leaves_the_one_before(
    run: LocalRun, made: Made, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("streamweave_lab.http.server.server.CHECK_SECONDS", 0.05)
    (cert, key), renewed = made("first"), made("second")
    with serve(run, token=TOKEN, certfile=cert, keyfile=key) as server:
        assert shown(server.port) == der(cert)
        shutil.copy(renewed[0], cert)
        shutil.copy(renewed[1], key)
        wait_until(lambda: shown(server.port) == der(renewed[0]))
        wait_until(lambda: "tls.renewed" in [event.event for event in run.events])
        Path(key).write_text("no key")
        wait_until(lambda: "tls.refused" in [event.event for event in run.events])
        refusal = next(event.message for event in run.events if event.event == "tls.refused")
        assert cert in refusal
        assert mentions(refusal, "the old certificate stays in use")
        assert shown(server.port) == der(renewed[0])


@pytest.mark.systems
def test_one_that_is_still_being_written_is_left_alone_and_one_of_another_kind_takes_its_place(made: Made) -> None:
    told: list[str] = []
    (cert, key), other = made("first"), made("second", *RSA)
    found = Certificate(cert, key)
    listening = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    listening.load_cert_chain(cert, key)
    found.use_in(listening)

    def look() -> list[str]:
        found.check_files(lambda event, _message, _level: told.append(event))
        return told

    assert look() == []
    shutil.copy(other[0], cert)
    assert look() == [], "it may be that the key comes in a moment"
    shutil.copy(other[1], key)
    assert look() == []
    assert look() == ["tls.renewed"]
    assert look() == ["tls.renewed"]
    assert met(listening) == der(cert)


def met(listening: ssl.SSLContext) -> bytes:
    """What a client of it meets, without a network."""
    trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    server, client = listening.wrap_bio(up, down, server_side=True), trusting.wrap_bio(down, up)
    for _ in range(3):
        for side in (client, server):
            try:
                side.do_handshake()
            except ssl.SSLWantReadError:
                continue
    found = client.getpeercert(binary_form=True)
    assert found is not None
    return found


@pytest.mark.systems
def test_a_server_that_closes_leaves_no_connection_of_who_does_not_answer_its_farewell(
    run: LocalRun, made: Made
) -> None:
    cert, key = made("first")
    trusting = ssl.create_default_context(cafile=cert)
    trusting.check_hostname = False
    with warnings.catch_warnings(record=True) as left:
        warnings.simplefilter("always")
        server = serve(run, token=TOKEN, certfile=cert, keyfile=key)
        with (
            socket.create_connection(("127.0.0.1", server.port), 20) as plain,
            trusting.wrap_socket(plain) as silent,
        ):
            silent.sendall(b"GET /live HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert silent.recv(8) == b"HTTP/1.1"
            server.close()
            gc.collect()
    assert [str(each.message) for each in left if each.category is ResourceWarning] == []


def open_files() -> int:
    return len(list(Path("/proc/self/fd").iterdir()))


@pytest.mark.systems
@pytest.mark.skipif(not Path("/proc/self/fd").exists(), reason="open files are not counted there")
@pytest.mark.parametrize("tls", [True, False])
def test_who_connects_and_says_nothing_uses_up_no_files_and_keeps_nobody_out(
    run: LocalRun, made: Made, tls: bool
) -> None:
    cert, key = made("first")
    limits = Limits(connections=8, arriving=8, read_seconds=60.0)
    with (
        serve(run, token=TOKEN, certfile=cert if tls else None, keyfile=key if tls else None, limits=limits) as server,
        ExitStack() as opened,
    ):
        before = open_files()
        for _ in range(200):
            opened.enter_context(socket.create_connection(("127.0.0.1", server.port), 60))
        if tls:
            assert shown(server.port)
        else:
            last = opened.enter_context(socket.create_connection(("127.0.0.1", server.port), 60))
            last.sendall(b"GET /live HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert last.recv(12) == b"HTTP/1.1 200"
        assert open_files() - before - 200 < 40, "of 200 that are open on this side"


@pytest.mark.parametrize(
    ("request_line", "host", "allow"),
    [
        ("OPTIONS /ready HTTP/1.0", "", b"allow: GET, HEAD, OPTIONS"),
        ("GET /ready/ HTTP/1.1", "Host: localhost\r\n", b""),
        ("GET http://localhost/ready HTTP/1.1", "Host: localhost\r\n", b""),
        ("HEAD /live HTTP/1.1", "Host:\r\n", b""),
    ],
    ids=["OPTIONS, as HAProxy asks", "a slash at the end", "the whole address", "an empty Host"],
)
def test_a_probe_is_answered_in_whatever_legal_way_it_is_asked(
    run: LocalRun, request_line: str, host: str, allow: bytes
) -> None:
    with serve(run, token=TOKEN) as server, socket.create_connection(("127.0.0.1", server.port), 60) as client:
        client.sendall(f"{request_line}\r\n{host}Connection: close\r\n\r\n".encode())
        answer = b"".join(iter(lambda: client.recv(4096), b""))
    assert answer.startswith(b"HTTP/1.1 200"), answer
    assert allow in answer


def test_a_path_that_is_no_probe_has_no_other_ways_to_be_asked(run: LocalRun) -> None:
    with serve(run, token=TOKEN) as server, socket.create_connection(("127.0.0.1", server.port), 60) as client:
        client.sendall(b"OPTIONS /status HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        assert client.recv(12) == b"HTTP/1.1 405"
