"""The notify socket and its variables."""

from __future__ import annotations

import os
from collections.abc import Iterator
from threading import Thread

import pytest

from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.systemd import NotifySocket, status_line, watchdog_seconds
from tests.messages import wording
from tests.ops.systemd.notify_manager import Manager, Message, managing


@pytest.fixture
def manager() -> Iterator[Manager]:
    with managing() as manager:
        yield manager


def test_the_watchdog_of_another_process_is_not_ours() -> None:
    assert watchdog_seconds({"WATCHDOG_USEC": "3000000", "WATCHDOG_PID": "1"}) is None
    assert watchdog_seconds({"WATCHDOG_USEC": "3000000", "WATCHDOG_PID": str(os.getpid())}) == 3.0
    assert watchdog_seconds({"WATCHDOG_USEC": "3000000"}) == 3.0
    assert watchdog_seconds({}) is None


@pytest.mark.parametrize("value", ["", "soon", "0", "-5"])
def test_a_watchdog_time_that_is_none_is_a_configuration_error(value: str) -> None:
    with pytest.raises(ConfigError, match=wording("an impossible WATCHDOG_USEC", value=value)):
        watchdog_seconds({"WATCHDOG_USEC": value})


def test_a_socket_address_that_systemd_would_not_set_is_a_configuration_error() -> None:
    with pytest.raises(ConfigError, match=wording("an impossible NOTIFY_SOCKET")):
        NotifySocket("vsock:2:1")


def test_an_abstract_socket_is_reached() -> None:
    manager = Manager(f"@streamweave-test-{os.getpid()}")
    with manager.socket:
        out = NotifySocket(manager.address)
        out.send("READY=1", "STATUS=here")
        out.close()
        assert manager.heard() == [{"READY": "1", "STATUS": "here"}]


def test_what_a_busy_manager_has_no_room_for_is_said_later_but_no_old_watchdogs(manager: Manager) -> None:
    out = NotifySocket(manager.address)
    for number in range(50):
        out.send(f"STATUS={number}")
    for _ in range(50):
        out.send("WATCHDOG=1")
    first = manager.heard()
    assert 0 < len(first) < 50, "the socket's queue is short"
    rest: list[Message] = []
    while len(first) + len(rest) < 50:
        out._send_unsent()
        rest += manager.heard()
    assert [message["STATUS"] for message in first + rest] == [str(number) for number in range(50)]
    out.close()


def test_the_watchdog_is_heard_as_soon_as_a_busy_manager_has_room_again(manager: Manager) -> None:
    out = NotifySocket(manager.address)
    while not out._unsent:
        out.send("STATUS=running")
    manager.heard()
    out.send("WATCHDOG=1")
    assert manager.heard() == [{"STATUS": "running"}, {"WATCHDOG": "1"}]
    out.close()


@pytest.mark.parametrize("said", ["a\nREADY=1\r\n\u2028b", "\ud800 broken", "€" * 4000])
def test_a_status_is_one_line_of_a_length_that_systemd_takes(said: str) -> None:
    line = status_line(said)
    assert len(line.splitlines()) == 1
    assert len(line.encode()) <= 510
    assert line.startswith("STATUS=")


def test_two_threads_that_send_at_once_send_each_message_once(monkeypatch: pytest.MonkeyPatch) -> None:
    out, sent = NotifySocket("@nobody"), []
    other = Thread(target=out.send, args=("STATUS=second",))

    def send_while_the_other_does(message: bytes) -> bool:
        sent.append(message)
        if len(sent) == 1:
            other.start()
            other.join(0.05)
        return True

    monkeypatch.setattr(out, "_try_to_send", send_while_the_other_does)
    out.send("READY=1")
    other.join()
    out.close()
    assert sent == [b"READY=1", b"STATUS=second"]
