"""Hosts in namespaces of their own, on one bridge. Each runs one program, and can be killed, frozen or cut off.

The bridge is in a namespace of its own too (`ALONE`), so the machine's network is neither changed nor reachable. All
of it disappears with its processes. The test is on the bridge itself, and still reaches a host that is cut off.
"""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
from contextlib import suppress
from pathlib import Path
from time import monotonic

import psutil

from tests.cluster.stage import Processes, is_alive
from tests.waiting import wait_until

ALONE = ("unshare", "--net")
HUB = "10.77.0.1"
RESTART_SECONDS = 1.0
# With its own name, a host does not take the processes of others for local ones. With its own IPC, a killed PostgreSQL
# leaves no shared memory behind.
_NAMESPACES = ("--net", "--uts", "--ipc")


def is_possible() -> bool:
    """Return whether this user can make namespaces here."""
    if not shutil.which("unshare"):
        return False
    return subprocess.run(["unshare", *_NAMESPACES, "true"], capture_output=True, check=False).returncode == 0


def program(name: str) -> str:
    found = shutil.which(name) or shutil.which(name, path="/usr/sbin")
    assert found, f"the test needs {name}; `bash tests/install-programs` installs it"
    return found


def ip(*commands: str, inside: tuple[str, ...] = ()) -> None:
    subprocess.run([*inside, program("ip"), "-batch", "-"], input="\n".join(commands), text=True, check=True)


def make_hub() -> None:
    """Make the bridge, on which this process has the address HUB."""
    in_use = subprocess.run([program("ip"), "link", "show", "up"], capture_output=True, check=True).stdout
    assert not in_use, f"start this with `{' '.join(ALONE)}`, to leave the network of {socket.gethostname()} alone"
    # Without a fixed address, the bridge would take that of a port, and change it when a port is added.
    bridge = "link add name hub address 02:00:00:00:00:01 type bridge"
    ip("link set lo up", bridge, f"address add {HUB}/24 dev hub", "link set hub up")


class Host:
    """A host with a supervisor. The output of its program goes to the file `<name>.log`."""

    def __init__(self, processes: Processes, name: str, number: int) -> None:
        self.name, self.address = name, f"10.77.0.{number + 10}"
        self.process: psutil.Popen | None = None
        self.is_killed = self.is_frozen = False
        self._processes = processes
        self._command: tuple[str, ...] = ()
        self._ended_at: float | None = None
        self._holder = processes.start("unshare", *_NAMESPACES, "sleep", "infinity")
        wait_until(lambda: _namespace_of(self._holder.pid) != _namespace_of(os.getpid()))
        # It stays open, so that no other namespace gets its number after Ctrl-C has ended the holder.
        self._namespace = os.fstat(os.open(f"/proc/{self._holder.pid}/ns/net", os.O_RDONLY)).st_ino
        self._inside = ("nsenter", "--target", str(self._holder.pid), *_NAMESPACES)
        port = f"port{number}"
        ip(f"link add name {port} type veth peer name eth0 netns {self._holder.pid}", f"link set {port} master hub up")
        ip("link set lo up", f"address add {self.address}/24 dev eth0", "link set eth0 up", inside=self._inside)
        self.run("hostname", name)
        # The receiver drops the packets. A rule at the sender would give the sending program an error.
        self._nft("add table ip links; add chain ip links cut { type filter hook input priority 0; }")

    def run(self, *command: str) -> None:
        """Run a command here, and wait for its end."""
        done = subprocess.run([*self._inside, *command], capture_output=True, text=True, cwd="/", check=False)
        assert done.returncode == 0, f"{command} failed on {self.name}: {done.stderr}"

    def start(self, *command: str) -> None:
        self._command, self._ended_at, self.is_killed = command, None, False
        self.process = self._processes.start(*self._inside, *command, log=f"{self.name}.log")
        wait_until(lambda: self.process.poll() is not None or self._has(self.process.pid))

    def supervise(self) -> int | None:
        """Start the program again a second after it has ended by itself. Return its exit code then."""
        if self.process is None or self.is_killed or self.is_frozen:
            return None
        code = self.process.poll()
        if code is None:
            return None
        self._ended_at = self._ended_at or monotonic()
        if monotonic() < self._ended_at + RESTART_SECONDS:
            return None
        self.kill()  # what it has left behind
        self.start(*self._command)
        return code

    def log(self) -> str:
        return (self._processes.folder / f"{self.name}.log").read_text(errors="replace")

    def freeze(self) -> None:
        """Stop all processes. The kernel still accepts their connections and data."""
        self.is_frozen = True
        self._signal_all(signal.SIGSTOP)

    def kill(self) -> None:
        """Kill all processes. Nothing starts until `revive`."""
        self.is_killed = True
        self._signal_all(signal.SIGSTOP)  # so that none sees the death of another, and says goodbye
        killed = self._signal_all(signal.SIGKILL)
        wait_until(lambda: self.process.poll() is not None and not any(map(is_alive, killed)))

    def cut_from(self, *others: Host) -> None:
        """Let packets vanish in both directions. No connection is closed, so neither side is told."""
        for other in others:
            if other is not self:
                self._nft(f"add rule ip links cut ip saddr {other.address} drop")
                other._nft(f"add rule ip links cut ip saddr {self.address} drop")

    def reconnect(self) -> None:
        """Undo this host's side of `cut_from`."""
        self._nft("flush chain ip links cut")

    def revive(self) -> None:
        """Undo `kill` or `freeze`."""
        if self.is_killed:
            self.start(*self._command)
        if self.is_frozen:
            self.is_frozen = False
            self._signal_all(signal.SIGCONT)

    def _nft(self, rules: str) -> None:
        self.run(program("nft"), rules)

    def _signal_all(self, number: signal.Signals) -> set[psutil.Process]:
        """Signal what was started in this namespace, also if its parent has ended."""
        done: set[psutil.Process] = set()
        while new := {each for each in psutil.process_iter() if self._has(each.pid)} - done - {self._holder}:
            for process in new:
                with suppress(psutil.NoSuchProcess):
                    process.send_signal(number)
            done |= new
        return done

    def _has(self, pid: int) -> bool:
        try:
            return _namespace_of(pid) == self._namespace
        except OSError:  # it has just ended
            return False


def _namespace_of(pid: int) -> int:
    return Path(f"/proc/{pid}/ns/net").stat().st_ino
