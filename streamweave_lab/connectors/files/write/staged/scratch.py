"""The temporary folder in which this process keeps spools. It goes with the process, or after a kill with the next."""

from __future__ import annotations

import atexit
import os
import shutil
from contextlib import suppress
from functools import cache
from pathlib import Path
from tempfile import gettempdir, mkdtemp

from streamweave_lab.state.system_files import lock

_PREFIX = "streamweave-staged-"
_LOCK = "lock"


def new_scratch_folder() -> Path:
    """Return an empty, private folder."""
    root = _folder_of(os.getpid())
    root.mkdir(mode=0o700, exist_ok=True)  # a cleaner of old temporary files may have removed it
    return Path(mkdtemp(dir=root))


@cache
def _folder_of(process: int) -> Path:
    for other in Path(gettempdir()).glob(f"{_PREFIX}*/{_LOCK}"):
        with suppress(OSError), other.open("rb") as file:
            lock(file.fileno())  # only a process that has died does not hold its lock
            shutil.rmtree(other.parent)
    folder = Path(mkdtemp(prefix=_PREFIX))
    descriptor = os.open(folder / "new", os.O_CREAT | os.O_RDWR)
    lock(descriptor)
    with suppress(OSError):  # Windows cannot rename an open file, and then the folder stays after a kill
        (folder / "new").rename(folder / _LOCK)  # only now, so that nobody finds it unlocked
    atexit.register(_remove, folder, process)
    return folder


def _remove(folder: Path, owner: int) -> None:
    if os.getpid() == owner:  # a fork inherits the functions of `atexit`
        shutil.rmtree(folder, ignore_errors=True)
