"""Guess the format of a file from its beginning, to improve an error message.

A source that cannot parse its input calls these functions, to tell the user which source would read it. `own_source` is
always the name of the source that has failed, such as "CSV".
"""

from __future__ import annotations

import re

from streamweave_lab.connectors.files.compression import CutOffError

_MESSAGE_BY_SIGNATURE = {
    rb"PAR1[\x00-\x08\x15]": "is a Parquet file; read it with connectors.Parquet",
    rb"ARROW1\0\0|\xff{4}...\0": "is an Arrow file; read it with connectors.Arrow",
    rb"PK\x03\x04": "is an Excel workbook or a zip file; read a workbook with connectors.XLSX",
    rb"\xd0\xcf\x11\xe0": "is an old or encrypted Excel file; save it as .xlsx without a password",
    rb"SQLite format 3\0": "is a SQLite database; give the rows of a query to sw.Replay",
    rb".{257}ustar(?:\0|  \0)": 'is a tar archive; put "tar://**::" before its path to read its files',
}
"""For the signature of each binary format, as a regular expression: the words that follow the file's name."""
_SOURCE_BY_PATTERN = {
    r"<\d{1,3}>|[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d |\d{4}-\d\d-\d\dT\S+ \S+ \S+: ": "Syslog",
    r'\S+ \S+ \S+ \[\d\d/\w{3}/\d{4}:[^\]]+\] "': "AccessLog",
    r"\{[^\n]*\}\s*(?:\n\s*\{|$)": "JSONLines",
    r'\[\s*[\[{"\]]|\{\s*"': "JSONArray",
    r"[\w.]+=\S*[^\n]* [\w.]+=": "Logfmt",
    r"[^\n<,;\t]*[,;\t]\S": "CSV",
}
"""For the beginning of each text format, as a regular expression: the source that reads it. The first match counts."""


def binary_format(head: bytes) -> str | None:
    """Return words such as "is a Parquet file; read it with …" if `head` begins a known binary format."""
    return next((words for pattern, words in _MESSAGE_BY_SIGNATURE.items() if re.match(pattern, head, re.DOTALL)), None)


def reader_hint(text: str, own_source: str) -> str:
    """Return the end of a message, such as "; try connectors.CSV", if `text` suits another source; otherwise ""."""
    text = text[:2000].lstrip("\ufeff \r\n")
    if text.lower().startswith(("<!doctype html", "<html")):
        return "; it is a web page, so look for the address of the file itself"
    source = next((source for pattern, source in _SOURCE_BY_PATTERN.items() if re.match(pattern, text)), own_source)
    return "" if source == own_source else f"; try connectors.{source}"


def wrong_format(name: object, head: bytes, wanted: str, own_source: str) -> Exception:
    """Return the error for a file that begins with `head` and is not `wanted`, such as "a Parquet file"."""
    if not head:
        return CutOffError(f"{name} is empty, so it is not {wanted}; wait until it is written, or export it again")
    hint = reader_hint(head.decode("utf-8", "replace"), own_source)
    problem = (
        binary_format(head) or f"is not {wanted}{hint or '; check how it begins, or save it again in that format'}"
    )
    return ValueError(f"{name} {problem}")
