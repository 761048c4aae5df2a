"""Runs for the tests of the HTTP API: in this process, and in a process that can be killed and started again."""

from __future__ import annotations

import asyncio
import os
import signal
import ssl
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab.http.client.remote_run import RemoteRun, attach
from tests.processes import freeze

ROOT = Path(__file__).parents[2]
TOKEN = "a-token-of-a-test-0123456789"
NO_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
"""For clients without TLS. Loading the certificate authorities for each client takes longer than the test itself."""


class Speed(sw.Config):
    """The configuration of the run that `running` starts."""

    limit: int = sw.live(10, ge=1)
    city: str = "Chișinău"


async def ticks() -> AsyncIterator[int]:
    for tick in count():
        yield tick
        await asyncio.sleep(0.005)


@contextmanager
def running(name: str, config: sw.Config) -> Iterator[sw.LocalRun]:
    """A run that does not end by itself, on a loop of its own."""
    graph = sw.Graph(name, sw.Replay("ticks", ticks()) >> sw.Map("parse", lambda n: n) >> sw.Count("counted"))
    started = graph.start(host="thread", replace="stop", config=config)
    yield started
    if not started.lifecycle.over:
        started.ask("stop").result(60)


class Process:
    """One port on which a run is served, by one process after another."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.token_file = folder / "token"
        self.token_file.write_text(TOKEN + "\n")
        self.settings = folder / "limits.toml"
        self.certificate = ""
        self.port = 0
        """0 until the first process has taken a free port; later processes take the same one."""
        self.child: subprocess.Popen[str] | None = None
        self.url = ""

    def start(self) -> None:
        settings = str(self.settings) if self.settings.exists() else ""
        command = [sys.executable, str(Path(__file__).with_name("served.py")), str(self.port), str(self.token_file)]
        paths = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
        self.child = subprocess.Popen(
            [*command, settings, self.certificate], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            env={**os.environ, "PYTHONPATH": paths},
        )  # fmt: skip
        assert self.child.stdout is not None
        self.url = self.child.stdout.readline().strip()
        assert self.url
        self.port = int(self.url.rpartition(":")[2])

    def send(self, number: signal.Signals) -> None:
        assert self.child is not None
        self.child.send_signal(number)

    def pause(self) -> None:
        assert self.child is not None
        freeze(self.child)

    def end(self) -> int:
        """Close its stdin, wait until the process has ended with its run, and return the exit code."""
        assert self.child is not None
        assert self.child.stdin is not None
        self.child.stdin.close()
        return self.child.wait(60)

    def kill(self) -> None:
        assert self.child is not None
        assert self.child.stdin is not None
        assert self.child.stdout is not None
        self.child.kill()
        self.child.wait()
        self.child.stdin.close()
        self.child.stdout.close()

    def attach(self, **more: Any) -> RemoteRun:
        return attach(self.url, **{"token": TOKEN, "timeout": 60.0, **more})
