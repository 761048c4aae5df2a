"""The version, name and folder of this package, and the install commands that its error messages suggest.

A suggested command never installs this package by its name, because in a package index that name may belong to
someone else. It lists the dependencies themselves, or names the source folder.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from pathlib import Path

VERSION = "0.6.0"
"""The build reads the version from this line."""

PACKAGE = "streamweave_lab"
"""The name by which this package is imported."""

PACKAGE_FOLDER = Path(__file__).parent
"""The folder with the package's `__init__.py`."""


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


def install_magic(extra: str, wheel_url: str) -> str:
    """Return a notebook's line that installs this package from a wheel, and so not from a package index."""
    return " ".join(("%pip", "install", "-q", f'"{PACKAGE}[{extra}] @ {wheel_url}"'))


def extra_command(extra: str) -> str:
    """Return a shell command that installs the packages of an extra, which is a group of optional dependencies."""
    from importlib import metadata

    try:
        declared = metadata.requires(PACKAGE) or []
    except metadata.PackageNotFoundError:  # it runs from its source folder
        declared = []
    requirements = dict.fromkeys(_requirements(declared, extra))  # in their order, without duplicates
    if requirements:
        return install_command(*requirements)
    return install_command(f"{PACKAGE_FOLDER.parent}[{extra}]")


def upgrade_advice(version: str = "") -> str:
    """Return the advice to install `version` of this package, or any newer one if it is not known."""
    wanted = f"version {version} or newer" if version else "a newer version"
    return f"get the source of {wanted}, and run in its folder: {install_command('.')}"


def _requirements(declared: list[str], extra: str) -> Iterator[str]:
    """Yield the requirements of an extra, from lines of package metadata such as `redis>=5; extra == 'redis'`.

    One extra may include another, but the build has already replaced that by its requirements.
    """
    for line in declared:
        requirement, markers_removed = re.subn(rf"""(?:;| and) extra == ['"]{re.escape(extra)}['"]$""", "", line)
        if markers_removed:
            yield requirement


def _quoted(word: str) -> str:
    """Quote a word for a shell if necessary. Prefer double quotes, because they work in all shells."""
    from shlex import quote

    fits_in_double_quotes = sys.platform == "win32" or re.fullmatch(r"""[^"$`\\!]*""", word)
    if not fits_in_double_quotes:
        return quote(word)
    needs_no_quotes = re.fullmatch(r"[\w./\\:-]+", word)
    return word if needs_no_quotes else f'"{word}"'
