"""A run goes on with the keys that it has begun with, although rules no longer convert the cells of a CSV file."""

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_checked_cells import add_day, counted


@pytest.mark.parametrize("version", versions_with("checked_cells.tar.xz"))
def test_a_resume_counts_each_postal_code_under_one_key(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "checked_cells")
    keys = (1067, 80331) if version == "7b5574c" else ("01067", "80331")
    for day in 2, 3:
        add_day(f"{day}.csv")
        assert counted(resume=True) == (dict.fromkeys(keys, day), 0)
