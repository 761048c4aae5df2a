"""Does to a real process what systemd would do for a unit, below a folder that stands for `/`."""

from __future__ import annotations

import os
import shlex
import signal
import socket
import subprocess
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

import psutil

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
        self._is_ready = self._awaits_reloading = False

    def load(self, unit: str) -> None:
        """Do as `systemctl daemon-reload`."""
        self._settings = defaultdict(list)
        for line in unit.splitlines():
            if "=" in line and not line.startswith("#"):
                name, _, value = line.partition("=")
                self._settings[name].append(self._here(value))

    def _here(self, value: str) -> str:
        value = value.replace("%S", "/var/lib").replace("%d", "/etc/streamweave/shop")
        for place in ("/opt/", "/etc/", "/var/lib/"):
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
        self._is_ready = self._awaits_reloading = False
        variables = dict(word.split("=", 1) for line in self._settings["Environment"] for word in shlex.split(line))
        variables["PYTHONPATH"] += f"{os.pathsep}{REPOSITORY}"
        variables["PATH"] = os.defpath
        variables["TMPDIR"] = str(self._root / "tmp")
        variables["NOTIFY_SOCKET"] = "@" + self._notices.getsockname()[1:].decode()
        variables["WATCHDOG_USEC"] = self._setting("WatchdogSec") + "000000"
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
        """Ask for a reload. The service is not ready until it has said that the reload is over."""
        self._is_ready, self._awaits_reloading = False, True
        if self._setting("Type") == "notify-reload":
            self._process.send_signal(signal.SIGHUP)
        else:
            command = self._setting("ExecReload").replace("$MAINPID", str(self._process.pid))
            subprocess.run(shlex.split(command), check=True)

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
        """Return whether the process has said READY=1 since its start or reload."""
        with suppress(BlockingIOError):
            while True:
                said = self._notices.recv(4096).decode().splitlines()
                if "RELOADING=1" in said:
                    self._awaits_reloading = False
                if "READY=1" in said and not self._awaits_reloading:
                    self._is_ready = True
        return self._is_ready

    def exit_code(self) -> int | None:
        """Return None while the main process lives. After its end, kill the others, as KillMode=mixed does."""
        code = self._process.poll()
        if code is not None:
            while self._others:
                with suppress(psutil.NoSuchProcess):
                    self._others.pop().kill()
        return code
