"""A suffix means the same in capitals."""

import pytest

from streamweave_lab.config.sources import parse_file
from streamweave_lab.connectors import CSVFile
from streamweave_lab.testing import Drive


@pytest.mark.parametrize(("name", "text"), [("APP.TOML", "rate = 2"), ("app.Json", '{"rate": 2}')])
def test_a_configuration_file_may_have_its_suffix_in_capitals(tmp_path, name, text):
    (path := tmp_path / name).write_text(text)
    assert parse_file(path) == {"rate": 2}


def test_a_table_whose_name_ends_in_tsv_in_capitals_has_tabs(tmp_path):
    Drive(CSVFile("rows", path := tmp_path / "ROWS.TSV")).batch([{"a": 1, "b": 2}]).finish()
    assert path.read_text().splitlines() == ["a\tb", "1\t2"]
