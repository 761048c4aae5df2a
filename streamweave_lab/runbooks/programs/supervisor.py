"""Stands in for systemd in a fire drill. It runs as a script, and needs only the standard library.

`supervisor.py FOLDER` runs until its standard input closes, which also happens when the kernel is killed. It then kills
the programs that it has started, and deletes the folder. A program NAME has these files there:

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
"""The script that makes a request and waits for it."""

_GRACE = 60
_running: dict[str, subprocess.Popen[bytes]] = {}


def _write(name: str, number: int) -> None:
    Path("unfinished").write_text(str(number))
    Path("unfinished").replace(name)


def _start(name: str) -> None:
    if name not in _running:
        Path(f"{name}.exit").unlink(missing_ok=True)
        with Path(f"{name}.log").open("ab") as log:
            _running[name] = subprocess.Popen(  # noqa: S603 - the drill has written the script
                ["/bin/sh", f"{name}.sh"], stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        _write(f"{name}.pid", _running[name].pid)


def _stop(name: str, grace: float) -> None:
    if process := _running.pop(name, None):
        process.terminate()
        with suppress(subprocess.TimeoutExpired):
            process.wait(grace)
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)  # its children too
        Path(f"{name}.pid").unlink()
        _write(f"{name}.exit", process.wait())


def _look() -> None:
    for name in [name for name, process in _running.items() if process.poll() is not None]:
        _stop(name, 0)
        if Path(f"{name}.always").exists():
            _start(name)
    for request in Path().glob("*.request"):
        verb = request.read_text().strip()
        if verb != "start":
            _stop(request.stem, _GRACE)
        if verb != "stop":
            _start(request.stem)
        request.unlink()


def _supervise(folder: str) -> None:
    os.chdir(folder)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        while not select.select([sys.stdin], [], [], 0.1)[0]:
            _look()
    finally:
        for name in reversed([*_running]):
            _stop(name, 0)
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    _supervise(sys.argv[1])
