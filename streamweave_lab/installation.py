"""The version of this package, and the commands that install more into the environment in which it runs.

No command has the name of this package: in a package index, that name may be someone else's.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from pathlib import Path

VERSION = "0.3.0"
"""The build reads the version from this line."""

PACKAGE = "streamweave_lab"


def install_command(*arguments: str) -> str:
    """Return a shell command that installs packages for this Python, whatever the shell's folder and PATH are."""
    # Imported here, because only errors need them.
    from importlib.util import find_spec
    from shutil import which

    if find_spec("pip"):
        command = [sys.executable, "-m", "pip", "install"]
    elif uv := which("uv"):
        command = [uv, "pip", "install", "--python", sys.executable]
    else:  # the pip of the Python that has made this environment
        command = [getattr(sys, "_base_executable", "python3"), "-m", "pip", "--python", sys.executable, "install"]
    return " ".join(map(_quoted, (*command, *arguments)))


def extra_command(extra: str) -> str:
    """Return a shell command that installs the packages of an extra."""
    from importlib import metadata

    try:
        declared = metadata.requires(PACKAGE) or []
    except metadata.PackageNotFoundError:  # it runs from its source folder
        declared = []
    needed = dict.fromkeys(_requirements(declared, extra))
    return install_command(*needed or [f"{Path(__file__).parents[1]}[{extra}]"])


def upgrade_advice(version: str = "") -> str:
    """Return the advice to install `version` of this package, or any newer one if it is not known."""
    wanted = f"version {version} or newer" if version else "a newer version"
    return f"get the source of {wanted}, and run in its folder: {install_command('.')}"


def _requirements(declared: list[str], extra: str) -> Iterator[str]:
    """Yield the requirements of an extra. The build has replaced the extras that it includes by their requirements."""
    for line in declared:
        requirement, found = re.subn(rf"""(?:;| and) extra == ['"]{re.escape(extra)}['"]$""", "", line)
        if found:
            yield requirement


def _quoted(word: str) -> str:
    from shlex import quote

    if sys.platform == "win32" or re.fullmatch(r"""[^"$`\\!]*""", word):  # double quotes work in all shells
        return word if re.fullmatch(r"[\w./\\:-]+", word) else f'"{word}"'
    return quote(word)


__all__ = ["PACKAGE", "VERSION", "extra_command", "install_command", "upgrade_advice"]
