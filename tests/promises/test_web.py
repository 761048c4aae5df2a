"""A run on the web resumes from the cursors, keys and ids of an earlier version."""

import asyncio

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_web import BEFORE, SOURCES, Shop, copy, rows

AFTER = range(10, 15)


@pytest.mark.filterwarnings("ignore:.*(between two connections is missing|may have lost input):RuntimeWarning")
@pytest.mark.parametrize("version", versions_with("web.tar.xz"))
def test_a_suspended_run_on_the_web_goes_on_with_each_row_once(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "web")
    run = asyncio.run(copy(shop := Shop(AFTER), resume=True))
    for name in SOURCES:
        assert run[f"by-{name}"].items == rows([*BEFORE, *AFTER]), name
    assert shop.posted == shop.heard == rows(AFTER)
    assert [each.node for each in run.events if each.event.endswith(".gap")] == ["socket"], "a WebSocket keeps nothing"
