"""A stand-in for systemd, which starts and stops the programs of a fire drill (a runbook's throwaway service).

`supervisor.py FOLDER` needs only the standard library. It runs until its standard input closes, which also happens when
the notebook's kernel is killed. It then kills the programs that it has started, and deletes the folder.
A program NAME has these files there:

- `NAME.sh`: its command; `NAME.always`: if this exists, it is started again whenever it ends.
- `NAME.request`: "start", "stop" or "restart". The file is removed when that is done.
- `NAME.log`: its output; `NAME.pid`: while it runs; `NAME.exit`: its exit code, until its next start.
"""

from __future__ import annotations

import os
import select
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

CONTROL = """#!/bin/sh
# control start|stop|restart NAME
cd "$(dirname "$0")" && echo "$1" > "$2.asked" && mv "$2.asked" "$2.request" || exit 1
while [ -e "$2.request" ]; do sleep 0.1; done
"""
"""A script for the drill to put into the folder. It makes a request, and waits until that is done."""

_GRACE_SECONDS = 60
"""The time between SIGTERM and SIGKILL when a program is asked to stop."""
_running: dict[str, subprocess.Popen[bytes]] = {}


def _write_number(name: str, number: int) -> None:
    """Write a number to a file in one step, so that no reader sees it half written."""
    Path("unfinished").write_text(str(number))
    Path("unfinished").replace(name)


def _start(name: str) -> None:
    if name not in _running:
        Path(f"{name}.exit").unlink(missing_ok=True)
        with Path(f"{name}.log").open("ab") as log:
            _running[name] = subprocess.Popen(  # noqa: S603 - the drill has written the script
                ["/bin/sh", f"{name}.sh"], stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        _write_number(f"{name}.pid", _running[name].pid)


def _stop(name: str, grace: float) -> None:
    """End a program, by force after `grace` seconds, and record its exit code. It may have ended already."""
    if process := _running.pop(name, None):
        process.terminate()
        with suppress(subprocess.TimeoutExpired):
            process.wait(grace)
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)  # its children too
        Path(f"{name}.pid").unlink()
        _write_number(f"{name}.exit", process.wait())


def _poll() -> None:
    """Clean up after programs that have ended, restart those that ask for it, and carry out new requests."""
    for name in [name for name, process in _running.items() if process.poll() is not None]:
        _stop(name, grace=0)
        if Path(f"{name}.always").exists():
            _start(name)
    for request in Path().glob("*.request"):
        verb = request.read_text().strip()
        if verb != "start":  # "restart" does both
            _stop(request.stem, _GRACE_SECONDS)
        if verb != "stop":
            _start(request.stem)
        request.unlink()


def _supervise(folder: str) -> None:
    os.chdir(folder)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        while not select.select([sys.stdin], [], [], 0.1)[0]:  # stdin becomes readable when it closes
            _poll()
    finally:
        for name in reversed([*_running]):
            _stop(name, grace=0)
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    _supervise(sys.argv[1])
