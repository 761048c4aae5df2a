"""The base of the real servers that the tests start: each has a free port of loopback, and a folder of its own."""

import shutil
import signal
import socket
import subprocess
import tempfile
from pathlib import Path
from typing import Self

from ephemeral_port_reserve import reserve

from tests.waiting import wait_until


class ServerProcess:
    """Define `command`, and `answers` if an open port is not enough. `with` starts the server, and removes it."""

    patience = 120.0

    def __init__(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix=f"streamweave-{type(self).__name__.lower()}-"))
        self.port = reserve()
        self.process: subprocess.Popen | None = None

    def command(self) -> list:
        raise NotImplementedError

    def answers(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop(signal.SIGKILL)
        shutil.rmtree(self.folder)

    def start(self) -> None:
        """Start the server, and return when it answers."""
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(self.command(), stdout=log, stderr=log, cwd=self.folder)
        log = self.folder / "log"
        wait_until(self.answers, during=self.process, story=lambda: log.read_text()[-4000:], seconds=self.patience)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        """End the server, if it runs. SIGKILL is a crash."""
        process, self.process = self.process, None
        if process is not None:
            process.send_signal(how)
            process.wait(self.patience)

    def restart(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.stop(how)
        self.start()
