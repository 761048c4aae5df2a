"""Today's code reads the errors that an earlier version has stored."""

from contextlib import closing

import httpx
import pytest

import streamweave_lab as sw
from tests.promises.stored import unpack, versions_with
from tests.promises.write_errors import NAMES, graph

TYPES_AND_TEXTS = [
    ("HTTPStatusError", "Client error '403 Forbidden' for url "),
    ("ClientResponseError", "403, message='Forbidden', url="),
    ("ScannerError", "mapping values are not allowed here\n"),
    ("ValidationError", "2 validation errors for Order\n"),
    ("ExceptionGroup", "three (3 sub-exceptions)"),
    ("KeywordError", "403, with 2 fields"),
    ("FileNotFoundError", "[Errno 2] No such file or directory: "),
]


@pytest.mark.parametrize("version", versions_with("errors.tar.xz"))
def test_stored_errors_come_back_with_their_types_and_texts(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "errors")
    with closing(sw.SqliteStore("state.db")) as store:
        run = graph().run_to_end(store=store, resume=True)
    assert run.status().node("step").errors == 0
    assert [each.item for each in run["bad"].items] == NAMES
    errors = [each.error for each in run["bad"].items]
    for error, (name, beginning) in zip(errors, TYPES_AND_TEXTS, strict=True):
        assert (type(error).__name__, str(error)[: len(beginning)]) == (name, beginning)
    assert type(errors[0]) is httpx.HTTPStatusError
    assert (errors[1].status, len(errors[3].errors()), len(errors[4].exceptions)) == (403, 2, 3)
