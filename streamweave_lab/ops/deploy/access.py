"""Find the files that a systemd service needs but may not read, so that the command `deploy systemd` can warn of them.

The service runs as a user of its own, and home directories are often closed to other users. `needed_files` lists what
the service must reach, and `access_problems` checks the permissions for "others" along each of these paths.
A unit also hides home and temporary folders. `mounts_for` says which parts of them it must show for an input.
"""

from __future__ import annotations

import os
import re
import stat
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from shlex import quote

_HIDDEN_FOLDER = re.compile(r"/home(/[^/]+)?|/root|/run/user/\d+|/tmp|/var/tmp")
"""A home or temporary folder, which ProtectHome= or PrivateTmp= hides."""
_MAX_LINKS = 40
"""Links that Linux follows in one path."""
_SHEBANG_BYTES = 4096
"""Bytes at the beginning of a script that are searched for its interpreter."""


def needed_files(program: str, folder: str | None, target: str) -> tuple[Path, ...]:
    """Return the files and folders that the service needs, with the targets of all symbolic links among them.

    These are the script `program`, its interpreter, the working directory `folder`, and the code that the service runs.
    `target` names that code, as `module:graph` or `file.py:graph`.
    """
    file_or_module = target.rpartition(":")[0] or target
    paths = [Path(program), _interpreter(Path(program))]
    if folder:
        paths.append(Path(folder))
    if file_or_module.endswith((".py", ".ipynb")):
        paths.append(Path(folder or "/") / file_or_module)
    elif folder is None and Path(program).parent == Path(sys.executable).parent:
        # The program is in our own environment, so it imports the user's module and this package from where we do.
        modules = (sys.modules.get(file_or_module), sys.modules[__name__])
        paths += [Path(file) for module in modules if (file := getattr(module, "__file__", None))]
    return tuple(dict.fromkeys(step for path in paths for step in _follow_links(path)))


def without_pattern(path: Path) -> Path:
    """Return the folder in which a pattern is searched, or `path` if it is not a pattern."""
    return next(each for each in (path, *path.parents) if not re.search(r"[*?[]", str(each)))


def is_hidden_folder(path: Path) -> bool:
    """Return whether this is a whole home or temporary folder."""
    return bool(_HIDDEN_FOLDER.fullmatch(str(path)))


def mounts_for(path: Path) -> Iterator[Path]:
    """Yield what a unit must mount to see a file, folder or pattern; nothing if that is not hidden.

    For a file this is its folder if possible, because a mounted file stays the same when its original is replaced.
    """
    fixed = without_pattern(path)
    for step in _follow_links(fixed):
        if any(map(is_hidden_folder, step.parents)):
            is_folder = fixed != path or os.path.isdir(step)  # noqa: PTH112 - Path.is_dir raises in a closed folder
            yield step if is_folder or is_hidden_folder(step.parent) else step.parent


def access_problems(paths: Iterable[Path]) -> Iterator[str]:
    """Yield a sentence with the remedy for each folder or file that keeps other users from one of `paths`.

    Paths that do not exist are skipped, because the unit may be for another machine.
    """
    blocked_path_by_obstacle: dict[Path, Path] = {}
    for path in paths:
        steps_from_root = (*reversed(path.parents), path)
        obstacle = next((step for step in steps_from_root if not _is_open_to_others(step)), None)
        if obstacle is not None:
            blocked_path_by_obstacle.setdefault(obstacle, path)
    for obstacle, path in blocked_path_by_obstacle.items():
        mode = stat.S_IMODE(obstacle.stat().st_mode)
        permission = "o+rX" if obstacle == path else "o+x"
        # Never advise opening the home directory of root.
        chmod = "" if obstacle == Path("/root") else f", or run: chmod {permission} {quote(str(obstacle))}"
        yield (
            f"{obstacle} is closed to other users (mode {mode:04o}), so the service, which has its own user, cannot "
            f"reach {'it' if obstacle == path else path}; install streamweave-lab and the graph elsewhere, such as in "
            f"/opt{chmod}"
        )


def _is_open_to_others(path: Path) -> bool:
    """Return whether other users may enter a folder or read a file; True if it does not exist."""
    try:
        mode = path.stat().st_mode
    except OSError:
        return True
    return bool(mode & (stat.S_IXOTH if stat.S_ISDIR(mode) else stat.S_IROTH))


def _interpreter(program: Path) -> Path:
    """Return the Python that the first line of a script names, or else the one next to the script."""
    try:
        with program.open("rb") as file:
            first_line = file.read(_SHEBANG_BYTES).partition(b"\n")[0]
    except OSError:
        return program
    interpreter = os.fsdecode(first_line[2:].strip()) if first_line.startswith(b"#!") else ""
    # Installers write /bin/sh there if the path of Python is too long or has spaces.
    if interpreter.startswith("/") and interpreter != "/bin/sh" and Path(interpreter).exists():
        return Path(interpreter)
    return program.with_name("python")


def _follow_links(path: Path) -> Iterator[Path]:
    """Yield `path`, each link on the way, and the file at its end."""
    for _ in range(_MAX_LINKS):
        yield path
        try:
            path = Path(os.path.normpath(path.parent / path.readlink()))
        except OSError:  # it is not a link
            break
    yield path.resolve()
