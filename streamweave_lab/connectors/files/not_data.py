"""The files in a folder that are not read, and why. The rule is the same for all formats and places."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum
from pathlib import Path, PurePosixPath

from streamweave_lab.connectors.files.follow.rotated_names import name_before_rotation


class LeftOut(Enum):
    """Why a file is not read. The values are words for a message."""

    BOOKKEEPING = "bookkeeping"
    UNFINISHED = "unfinished copies"
    LOCK = "lock files"
    BACKUP = "backups"
    PUT_ASIDE = "subfolders with files that were put aside"
    OTHER_FORMAT = "files in subfolders whose suffix is not of this format"
    LINK = "links to folders that are read anyway"
    DENIED = "subfolders that this user may not read"
    OUTPUT = "files that this graph writes"


_START = r"(?:^|(?<=/))"
_BY_NAME = {
    # Hidden files, and those that Spark, Hadoop, Dask and file managers keep for themselves.
    LeftOut.BOOKKEEPING: re.compile(
        rf"{_START}(?:\.(?!\.?/)|_started_|_committed_"
        r"|(?:_SUCCESS|_(?:common_|spark_)?metadata|_temporary|_delta_log|__MACOSX|Thumbs\.db|[dD]esktop\.ini)(?=/|$))"
        r"|_\$folder\$$"
    ),
    LeftOut.UNFINISHED: re.compile(r"(?i:\.(?:tmp|part|partial|filepart|crdownload|inprogress|_COPYING_))(?=/|$)"),
    LeftOut.LOCK: re.compile(rf"{_START}~\$|(?i:\.(?:lock|lck|sw[nop]))$"),
    LeftOut.BACKUP: re.compile(
        rf"(?i:\.(?:bak|backup|bkp|orig))(?=[-_.]?\d[^/]*$|\.(?:gz|bz2|xz|zst|zip)$|/|$)"
        rf"|(?i:\.(?:rej|xlk|save))(?=\.\d+$|$)|~$|{_START}#(?=[^/]*#$)"
    ),
}
_ANY_NAME = re.compile("|".join(each.pattern for each in _BY_NAME.values()))
_OF_CHECKPOINT = re.compile(r"/\d+/(?:shard_\d+/)?(?:manifest\.json|metadata\.json|COMMITTED|[^/]*\.bin)$")
"""A store may lie in the folder."""
_BACKUP_FOLDER = re.compile(r"(?i)_?(?:backups?|bak|trash)")
_ASIDE_FOLDER = re.compile(r"(?i)_?(?:archived?|old|done|processed|failed|rejected|errors?|out|outputs?|results)")
"""Programs move files there that they have read, or write their own."""
_COPY = re.compile(
    r"(?i)(?: - (?:copy|kopie|copie|copia)(?: \(\d+\))?|[ _]copy(?: \d+)?| ?\((?:\d+|[^/]*copy[^/]*)\)"
    r"|[._-](?:bak|backup|orig|old))(?=\.[a-z]\w*$)|(?:^|(?<=/))copy of "
    r"|(?:(?<=\.csv)|(?<=\.json)|(?<=\.jsonl)|(?<=\.xlsx)|(?<=\.parquet))\.old$"
)

_LOGS = frozenset({"", ".log", ".txt", ".out", ".err"})
_TABLES = frozenset({".csv", ".tsv", ".tab", ".psv", ".txt", ".dat"})
_JSON = frozenset({".json", ".jsonl", ".ndjson", ".geojson", ".log"})
_SUFFIXES = {
    "CSV": _TABLES,
    "JSONLines": _JSON,
    "JSONArray": _JSON,
    "Lines": _LOGS | _TABLES | _JSON,
    "XLSX": frozenset({".xlsx", ".xlsm"}),
}
"""By the name of a source. The other sources of text read logs."""
_NEVER_COLUMNAR = frozenset().union(*_SUFFIXES.values(), {".md", ".png", ".pdf", ".db"}) - {"", ".dat", ".out"}
"""Writers give Parquet and Arrow files many suffixes, or none."""
_PART_OF_OUTPUT = re.compile(r"\.shard-\d+|-0\d{5}(?!\d)|-[0-9a-f]{8}-line-\d+")
"""What a sink puts into the name of its path."""


def reason_by_name(name: str, pattern: str = "") -> LeftOut | None:
    """Return why the file with this path inside a folder is not read. A name that `pattern` spells out is read."""
    if _ANY_NAME.search(name) is None:
        return None
    unnamed = (why for why, marks in _BY_NAME.items() if not set(marks.findall(name)) <= set(marks.findall(pattern)))
    return next(unnamed, None)


def original_of(name: str) -> str:
    """Return "a.csv" for "a - Copy.csv", "a (1).csv" and the like. These may have other rows, so they are read."""
    return _COPY.sub("", name)


@dataclass(frozen=True)
class FolderRule:
    """Which files a whole folder means: those of all its subfolders, unless something speaks against them."""

    kinds: tuple[str, ...] = ()
    """The names of the source's class and its bases."""
    is_columnar: bool = False
    """Whether the source reads Parquet or Arrow. Such a data set includes its archive, as for other readers."""
    outputs: tuple[Path, ...] = ()
    """The full paths of the graph's sinks."""

    def reason(self, name: str, root: Path | None = None) -> LeftOut | None:
        """Return why a file inside the folder `root` is not read; or a subfolder, whose name ends in "/"."""
        if why := reason_by_name(name):
            return why
        *folders, file = name.split("/")
        plain = [folder for folder in folders if "=" not in folder]
        if not plain:
            return None
        if _OF_CHECKPOINT.search(name):
            return LeftOut.BOOKKEEPING
        if file and root is not None and self._is_output(root / name):
            return LeftOut.OUTPUT
        if any(map(_BACKUP_FOLDER.fullmatch, plain)):
            return LeftOut.BACKUP
        if not self.is_columnar and any(map(_ASIDE_FOLDER.fullmatch, plain)):
            return LeftOut.PUT_ASIDE
        return LeftOut.OTHER_FORMAT if file and not self._has_own_suffix(file) else None

    def _has_own_suffix(self, file: str) -> bool:
        suffix = PurePosixPath(name_before_rotation(file.lower())).suffix
        if self.is_columnar:
            return suffix not in _NEVER_COLUMNAR
        return suffix in next((_SUFFIXES[kind] for kind in self.kinds if kind in _SUFFIXES), _LOGS)

    def _is_output(self, file: Path) -> bool:
        names = file.name, _PART_OF_OUTPUT.sub("", file.name)
        return any(output.name in names and output.parent == file.parent.resolve() for output in self.outputs)
