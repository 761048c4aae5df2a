"""Today's code goes back to the checkpoint that an earlier version has kept before an edit."""

from contextlib import closing

import pytest

import streamweave_lab as sw
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.testing.loop import run_virtual
from tests.promises.stored import unpack, versions_with
from tests.promises.write_edits import ALL, graph_of


@pytest.mark.parametrize("version", versions_with("edits.tar.xz"))
def test_a_run_goes_back_to_before_an_edit_of_an_earlier_version(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "edits")

    async def main():
        run = graph_of().start(store=store, resume=True)
        (place,) = await run.places()
        assert (place.edit.summary, run.config.every) == ("every: 2 → 1", 1)
        run = await run.go_back(place)
        await run.done()
        return [row["n"] for row in run["all"].items]

    with closing(sw.SqliteStore("state.db")) as store:
        since_then = SYSTEM_CLOCK.wall() - store.latest("edited").taken_at
        wall = SYSTEM_CLOCK.wall
        monkeypatch.setattr(type(SYSTEM_CLOCK), "wall", lambda _: wall() - since_then + 60)  # its day is not over
        assert run_virtual(main()) == [*range(0, ALL, 2)]
