"""Does to a real process what systemd would do for a unit, below a folder that stands for `/`."""

from __future__ import annotations

import os
import select
import shlex
import signal
import socket
import subprocess
from collections import defaultdict
from contextlib import suppress
from functools import partial
from pathlib import Path

import psutil

from tests.waiting import wait_until

REPOSITORY = Path(__file__).parents[3]


class Systemd:
    """Runs one service. Everything that it does comes from the unit; the output goes to the file `journal`."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self.journal = root / "journal"
        self._settings: dict[str, list[str]] = {}
        self._process: psutil.Popen | None = None
        self._others: set[psutil.Process] = set()
        self._notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._notices.bind("")  # Linux chooses a free name
        self._notices.setblocking(False)
        self._is_ready = False
        self._variables: dict[str, str] = {}
        self.reloading: subprocess.Popen | None = None
        """The last command of the last reload."""

    def load(self, unit: str) -> None:
        """Do as `systemctl daemon-reload`."""
        self._settings = defaultdict(list)
        for line in unit.splitlines():
            if "=" in line and not line.startswith("#"):
                name, _, value = line.partition("=")
                self._settings[name].append(self._here(value))

    def _here(self, value: str) -> str:
        value = value.replace("%S", "/var/lib").replace("%t", "/run")
        for place in ("/opt/", "/etc/", "/var/lib/", "/run/"):
            value = value.replace(place, f"{self._root}{place}")
        return value

    def _setting(self, name: str) -> str:
        (value,) = self._settings[name]
        return value

    @property
    def command(self) -> list[str]:
        return shlex.split(self._setting("ExecStart"))

    @property
    def stop_seconds(self) -> float:
        return float(self._setting("TimeoutStopSec"))

    # --- systemctl ---

    def start(self, *once: str) -> None:
        """Start the process, with the options that are for one start."""
        self.is_ready()  # forget what the last process has said
        self._is_ready = False
        variables = dict(word.split("=", 1) for line in self._settings["Environment"] for word in shlex.split(line))
        variables["PYTHONPATH"] += f"{os.pathsep}{REPOSITORY}"
        variables["STATE_DIRECTORY"] = f"{self._root}/var/lib/{self._setting('StateDirectory')}"
        variables["PATH"] = os.defpath
        variables["TMPDIR"] = str(self._root / "tmp")
        variables["NOTIFY_SOCKET"] = "@" + self._notices.getsockname()[1:].decode()
        variables["WATCHDOG_USEC"] = self._setting("WatchdogSec") + "000000"
        self._variables = variables
        for folder in self._setting("RuntimeDirectory").split():
            (self._root / "run" / folder).mkdir(parents=True, exist_ok=True)
        for line in self._settings["ExecStartPre"]:
            assert self._spawn(line).wait() == 0
        with self.journal.open("a") as journal:
            self._process = psutil.Popen(
                [*self.command, *once],
                cwd=self._setting("WorkingDirectory"),
                env=variables,
                stdin=subprocess.DEVNULL,
                stdout=journal,
                stderr=journal,
            )

    def reload(self) -> None:
        """Ask for a reload. The service is not ready until the last command for that has ended."""
        self._end_reload()
        *preparations, last = self._settings["ExecReload"]
        for line in preparations:
            assert self._spawn(line).wait() == 0
        self.reloading = self._spawn(last, MAINPID=str(self._process.pid))
        # So that what follows meets a reload which has begun.
        wait_until(self._has_reload_begun, every=0.1, pause=partial(select.select, [self._notices], [], []))

    def _has_reload_begun(self) -> bool:
        return self.exit_code() is not None or self.reloading.poll() is not None or "RELOADING=1" in self._listen()

    def _spawn(self, line: str, **variables: str) -> subprocess.Popen:
        return subprocess.Popen(shlex.split(line.lstrip("+").replace("$$", "$")), env=self._variables | variables)

    def _end_reload(self) -> None:
        if self.reloading is not None:
            self.reloading.kill()
            self.reloading.wait()

    def stop(self) -> None:
        """Send the unit's signal to the main process."""
        assert self._setting("KillMode") == "mixed"
        self._signal(signal.Signals[self._setting("KillSignal")])

    def kill(self) -> None:
        self._signal(signal.SIGKILL)

    def kill_worker(self, pid: int) -> None:
        with suppress(psutil.NoSuchProcess):  # it may have ended with the run
            for child in self._process.children(recursive=True):
                if child.pid == pid:
                    child.kill()

    def close(self) -> None:
        if self._process is not None:
            self.kill()
            self._process.wait()
            self.exit_code()
        self._notices.close()

    def _signal(self, number: signal.Signals) -> None:
        with suppress(psutil.NoSuchProcess):
            self._others.update(self._process.children(recursive=True))
            self._process.send_signal(number)

    # --- What systemd knows ---

    def is_ready(self) -> bool:
        """Return whether the process has said READY=1 since its start, and no reload is under way."""
        self._listen()
        return self._is_ready and (self.reloading is None or self.reloading.poll() is not None)

    def _listen(self) -> list[str]:
        said = []
        with suppress(BlockingIOError):
            while True:
                said += self._notices.recv(4096).decode().splitlines()
        self._is_ready |= "READY=1" in said
        return said

    def exit_code(self) -> int | None:
        """Return None while the main process lives. After its end, kill the others, as KillMode=mixed does."""
        code = self._process.poll()
        if code is not None:
            self._end_reload()
            while self._others:
                with suppress(psutil.NoSuchProcess):
                    self._others.pop().kill()
        return code
