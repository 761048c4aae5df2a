"""The files in a folder that are not data. The rule is the same for all formats and places."""

from __future__ import annotations

import re

_BOOKKEEPING = (
    r"(?:^|(?<=/))(?:\.(?!\.?/)|~\$|_started_|_committed_"
    r"|(?:_SUCCESS|_(?:common_|spark_)?metadata|_temporary|_delta_log|__MACOSX|Thumbs\.db|[dD]esktop\.ini)(?=/|$))"
    r"|_\$folder\$$"
)
"""Hidden files, and those that Spark, Hadoop, Dask, Excel and file managers keep for themselves."""
_UNFINISHED = r"(?i:\.(?:tmp|part|partial|filepart|crdownload|inprogress|_COPYING_))(?=/|$)"
"""Copies and downloads that get another name when they are complete."""
_NOT_DATA, _IS_UNFINISHED = re.compile(f"{_BOOKKEEPING}|{_UNFINISHED}"), re.compile(_UNFINISHED)


def is_data(name: str, pattern: str = "") -> bool:
    """Return whether to read the file with this path inside a folder. A name that `pattern` spells out is read."""
    if _NOT_DATA.search(name) is None:
        return True
    return set(_NOT_DATA.findall(name)) <= set(_NOT_DATA.findall(pattern))


def is_unfinished(name: str) -> bool:
    """Return whether a name is that of a copy that is not complete."""
    return _IS_UNFINISHED.search(name) is not None
