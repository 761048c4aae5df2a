"""Check the path and the limits of a sink that writes files."""

from __future__ import annotations

import os
import re
from collections.abc import Collection
from pathlib import Path
from typing import Literal, get_args

from streamweave_lab.errors import GraphError

Mode = Literal["new", "append", "replace", "replace partitions"]
"""What a sink does with output that exists already: refuse to start, add to it, or overwrite all or a part of it."""
MODES = get_args(Mode)
COMPRESSED = frozenset({".gz", ".gzip", ".bz2", ".xz", ".zst", ".zstd", ".zip", ".lz4", ".lzma", ".br", ".7z", ".tgz"})
_URL = re.compile(r"((?:\w+::)*[A-Za-z][\w+.-]+):/")
"""A scheme such as "s3" or "zip::s3". Only one slash must follow, because Path("s3://a") has lost the other."""


def url_in(path: str | os.PathLike[str]) -> str | None:
    """Return the URL that `path` is, also if `Path` has dropped a slash of it; None for a local path."""
    text = os.fspath(path)
    if text.startswith("file://") or not (found := _URL.match(text)):
        return None
    return f"{found[1]}://{re.sub('/+', '/', text[found.end() :].removeprefix('/'))}"


def shown_path(path: Path) -> str:
    """Return the path of a sink for a message. If it stands for a URL, it gets its second slash back."""
    return url_in(path) or str(path)


def local_path(node: object, path: str | os.PathLike[str]) -> Path:
    """Return `path` with `~` expanded. Raises: GraphError for a URL."""
    if url := _URL.match(os.fspath(path)):  # the message leaves out the rest, which may hold a password
        raise GraphError(
            f"{node!r} cannot write to a URL ({url[1]}://…), because it needs a disk to write each row once; give it "
            f"the path of a local or mounted folder, and upload the finished files"
        )
    return Path(path).expanduser()


def check_suffix(node: object, path: Path, known: Collection[str], remedy: str) -> None:
    """Raise GraphError with the advice `remedy` if the suffix names a compression that is not one of `known`."""
    if path.suffix.lower() in COMPRESSED.difference(known):
        raise GraphError(f"{node!r}: {shown_path(path)} must not end in {path.suffix}; {remedy}")


def check_mode_and_limits(node: object, mode: str, **limits: float | None) -> None:
    """Raise GraphError for an unknown mode, or a limit that is not more than 0."""
    has_partitions = getattr(node, "_partitioning", None) is not None
    if mode == "replace partitions" and not has_partitions:
        raise GraphError(f'{node!r}: mode="replace partitions" needs a file sink with partition_by=; or use "replace"')
    if mode not in MODES:
        last = ', "replace" or "replace partitions"' if has_partitions else ' or "replace"'
        raise GraphError(f'{node!r}: mode must be "new", "append"{last}, not {mode!r}')
    for what, limit in limits.items():
        if limit is not None and not limit > 0:
            raise GraphError(f"{node!r}: {what} must be more than 0, not {limit!r}")
