"""Decide which files in a source's folder are not data, and so are not read.

There are two levels. `reason_by_name` knows names such as "a.bak" and "_SUCCESS", and applies to folders and to glob
patterns. `FolderRule` applies only if the user gave a whole folder, and also leaves out subfolders such as "backup",
and files of other formats in subfolders. Both return a `LeftOut`, or None for a file that is read.

All names are paths relative to the folder, with "/" as the separator.
"""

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
"""Matches at the start of a file's or folder's name within a path."""
_MARKERS_BY_REASON = {
    # Hidden files, and those that Spark, Hadoop, Dask and file managers keep for themselves.
    LeftOut.BOOKKEEPING: re.compile(
        rf"{_START}(?:\.(?!\.?/)|_started_|_committed_"
        r"|(?:_SUCCESS|_(?:common_|spark_)?metadata|_temporary|_delta_log|__MACOSX|Thumbs\.db|[dD]esktop\.ini)(?=/|$))"
        r"|_\$folder\$$"
    ),
    LeftOut.UNFINISHED: re.compile(r"(?i:\.(?:tmp|part|partial|filepart|crdownload|inprogress|_COPYING_))(?=/|$)"),
    # The lock files of Office (~$a.xlsx) and others, and the swap files of Vim.
    LeftOut.LOCK: re.compile(rf"{_START}~\$|(?i:\.(?:lock|lck|sw[nop]))$"),
    # a.bak, a.bak.2, a.orig.gz, a.rej, a.csv~, #a.csv#
    LeftOut.BACKUP: re.compile(
        rf"(?i:\.(?:bak|backup|bkp|orig))(?=[-_.]?\d[^/]*$|\.(?:gz|bz2|xz|zst|zip)$|/|$)"
        rf"|(?i:\.(?:rej|xlk|save))(?=\.\d+$|$)|~$|{_START}#(?=[^/]*#$)"
    ),
}
_ANY_MARKER = re.compile("|".join(each.pattern for each in _MARKERS_BY_REASON.values()))
_CHECKPOINT_FILE = re.compile(r"/\d+/(?:shard_\d+/)?(?:manifest\.json|metadata\.json|COMMITTED|[^/]*\.bin)$")
"""The files of a checkpoint store, which may lie inside the folder."""
_BACKUP_FOLDER = re.compile(r"(?i)_?(?:backups?|bak|trash)")
_ASIDE_FOLDER = re.compile(r"(?i)_?(?:archived?|old|done|processed|failed|rejected|errors?|out|outputs?|results)")
"""Programs move files there that they have read, or write their own."""
_COPY_MARKER = re.compile(
    r"(?i)(?: - (?:copy|kopie|copie|copia)(?: \(\d+\))?|[ _]copy(?: \d+)?| ?\((?:\d+|[^/]*copy[^/]*)\)"
    r"|[._-](?:bak|backup|orig|old))(?=\.[a-z]\w*$)|(?:^|(?<=/))copy of "
    r"|(?:(?<=\.csv)|(?<=\.json)|(?<=\.jsonl)|(?<=\.xlsx)|(?<=\.parquet))\.old$"
)
"""The part that file managers and people add to the name of a copy: " - Copy", " (1)", "_old", "Copy of "."""

_LOG_SUFFIXES = frozenset({"", ".log", ".txt", ".out", ".err"})
_TABLE_SUFFIXES = frozenset({".csv", ".tsv", ".tab", ".psv", ".txt", ".dat"})
_JSON_SUFFIXES = frozenset({".json", ".jsonl", ".ndjson", ".geojson", ".log"})
_SUFFIXES = {
    "CSV": _TABLE_SUFFIXES,
    "JSONLines": _JSON_SUFFIXES,
    "JSONArray": _JSON_SUFFIXES,
    "Lines": _LOG_SUFFIXES | _TABLE_SUFFIXES | _JSON_SUFFIXES,
    "XLSX": frozenset({".xlsx", ".xlsm"}),
}
"""The suffixes that each source reads in subfolders, by its class name. Other text sources use `_LOG_SUFFIXES`."""
_NEVER_COLUMNAR = frozenset().union(*_SUFFIXES.values(), {".md", ".png", ".pdf", ".db"}) - {"", ".dat", ".out"}
"""Parquet and Arrow files have many suffixes, or none. So those sources read all files except these."""
_OUTPUT_MARKER = re.compile(r"\.shard-\d+|-0\d{5}(?!\d)|-[0-9a-f]{8}-line-\d+")
"""The parts that a sink inserts into its file's name, such as the number of a shard or of a rotated file."""


def reason_by_name(name: str, pattern: str = "") -> LeftOut | None:
    """Return why a file is not read, judging by its name; None if it is read.

    A marker that the user's glob `pattern` has too does not count, so "*.bak" reads backups.
    """
    if _ANY_MARKER.search(name) is None:
        return None
    for reason, markers in _MARKERS_BY_REASON.items():
        if set(markers.findall(name)) - set(markers.findall(pattern)):
            return reason
    return None


def original_of(name: str) -> str:
    """Return "a.csv" for "a - Copy.csv", "a (1).csv" and the like. Such copies are read, as their rows may differ."""
    return _COPY_MARKER.sub("", name)


@dataclass(frozen=True)
class FolderRule:
    """Decides which files of a whole folder, with its subfolders, a source reads."""

    class_names: tuple[str, ...] = ()
    """The names of the source's class and its bases."""
    is_columnar: bool = False
    """Whether the source reads Parquet or Arrow. It then also reads subfolders such as "archive", like other tools."""
    outputs: tuple[Path, ...] = ()
    """The full paths of the files that the graph's sinks write."""

    def reason(self, name: str, root: Path | None = None) -> LeftOut | None:
        """Return why `name` inside the folder `root` is not read; None if it is. A subfolder's name ends in "/"."""
        if why := reason_by_name(name):
            return why
        *folders, file = name.split("/")
        plain_folders = [folder for folder in folders if "=" not in folder]  # a folder such as month=7 always has data
        if not plain_folders:  # the remaining rules are only for files in subfolders
            return None
        if _CHECKPOINT_FILE.search(name):
            return LeftOut.BOOKKEEPING
        if file and root is not None and self._is_output(root / name):
            return LeftOut.OUTPUT
        if any(map(_BACKUP_FOLDER.fullmatch, plain_folders)):
            return LeftOut.BACKUP
        if not self.is_columnar and any(map(_ASIDE_FOLDER.fullmatch, plain_folders)):
            return LeftOut.PUT_ASIDE
        return LeftOut.OTHER_FORMAT if file and not self._has_own_suffix(file) else None

    def _has_own_suffix(self, file: str) -> bool:
        """Return whether the suffix of a file suits the format of the source."""
        suffix = PurePosixPath(name_before_rotation(file.lower())).suffix  # ".log" for "a.log.2.gz"
        if self.is_columnar:
            return suffix not in _NEVER_COLUMNAR
        for class_name in self.class_names:
            if class_name in _SUFFIXES:
                return suffix in _SUFFIXES[class_name]
        return suffix in _LOG_SUFFIXES

    def _is_output(self, file: Path) -> bool:
        """Return whether a sink of the same graph writes this file."""
        names = file.name, _OUTPUT_MARKER.sub("", file.name)
        folder = file.parent.resolve() if self.outputs else file.parent
        is_in_partition = any("=" in each.name and each.parent in self.outputs for each in (folder, *folder.parents))
        return is_in_partition or any(output.name in names and output.parent == folder for output in self.outputs)
