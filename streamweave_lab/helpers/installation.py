"""The version, name and folder of this package, and the install commands that its error messages suggest.

A suggested command never installs this package by its name, because in a package index that name may belong to
someone else. It lists the dependencies themselves, or names the source folder.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

VERSION = "0.6.0"
"""The build reads the version from this line."""

PACKAGE = "streamweave_lab"
"""The name by which this package is imported."""

PACKAGE_FOLDER = Path(__file__).parents[1]
"""The folder with the package's `__init__.py`."""

_PLACEHOLDERS = ("0.0.0", "0.0.post", "0.1.dev")
"""How versions begin that a build makes up if its source has no tag."""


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
    requirements = dict.fromkeys(_requirements(extra))  # in their order, without duplicates
    if requirements:
        return install_command(*requirements)
    return install_command(f"{PACKAGE_FOLDER.parent}[{extra}]")


@cache  # also because an upgrade does not replace a module that is loaded
def upgrade_needed(extra: str, packages: tuple[str, ...]) -> str:
    """Return which of these packages are older than the extra allows, and the command that helps; "" if none is.

    A package passes if its version or its floor is not known.
    """
    outdated = {}
    for requirement in _requirements(extra):
        bounded = re.match(r"([\w.-]+)[^;]*>=([\d.]+)[^;]*", requirement)  # without the marker, which follows a ";"
        if bounded is None or _normalized(bounded[1]) not in map(_normalized, packages):
            continue
        name, floor = bounded.groups()
        if _is_below(installed := _version_of(name), floor):
            outdated[bounded[0]] = f"{name} {floor} or newer, not {installed}"
    if not outdated:
        return ""
    return f"{', and '.join(outdated.values())}; run this, and restart Python: {install_command(*outdated)}"


def upgrade_advice(version: str = "") -> str:
    """Return the advice to install `version` of this package, or any newer one if it is not known."""
    wanted = f"version {version} or newer" if version else "a newer version"
    return f"get the source of {wanted}, and run in its folder: {install_command('.')}"


def _normalized(package: str) -> str:
    return re.sub(r"[-_.]", "-", package).lower()


def _version_of(package: str) -> str:
    """Return the installed version of a package; "" if it has no metadata, as in a frozen program."""
    from importlib import metadata

    # An interrupted installation may have left a folder without the file METADATA.
    found = (each.version for each in metadata.distributions(name=package) if each.read_text("METADATA"))
    return next(found, None) or ""


def _is_below(version: str, floor: str) -> bool:
    """Return whether a version is certainly older. 15.0rc1 and 15.0+local count as 15.0."""
    release = re.match(r"\d+(\.\d+)+", version)  # an epoch, as in 1!2.0, is newer than any floor
    if release is None or version.startswith(_PLACEHOLDERS):
        return False
    numbers = [*map(int, release[0].split(".")), 0, 0]  # so that 15.0 is not below 15.0.0
    return numbers < [*map(int, floor.split("."))]


def _requirements(extra: str) -> Iterator[str]:
    """Yield the requirements of an extra, from lines of package metadata such as `redis>=5; extra == 'redis'`.

    One extra may include another, but the build has already replaced that by its requirements.
    """
    from importlib import metadata

    try:
        declared = metadata.requires(PACKAGE) or []
    except metadata.PackageNotFoundError:  # it runs from its source folder
        declared = []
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
