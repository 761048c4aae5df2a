"""Text stays text in CSV files for spreadsheets. Other files keep their bytes."""

import csv
from decimal import Decimal
from enum import StrEnum

import pytest

from streamweave_lab.connectors import CSVFile
from streamweave_lab.testing import Drive
from tests.connectors.on_worker import OnWorker


class Sign(StrEnum):
    SUM = "=1+1"


FORMULAS = ["=1+1", "+A1", "-2+3", "@SUM(A1)", "\t=1", "\r=1", "\n=1", "  =1", "\uff1d1", '=A1&",x"', "-e", Sign.SUM]
HARMLESS = [-5, -0.5, Decimal("-1.50"), "-5", "+1.5e-3", "-1,5", "-3%", "-", "a=b", " a", "2024-01-02", "'=1"]


@pytest.fixture
def path(tmp_path):
    return tmp_path / "rows.csv"


def cells(path):
    with path.open(encoding="utf-8-sig", newline="") as file:
        return [cell for row in csv.reader(file) for cell in row]


@pytest.mark.parametrize("settings", [{"encoding": "utf-8-sig"}, {"encoding": "UTF_8_SIG"}, {"escape_formulas": True}])
def test_formulas_get_an_apostrophe_in_a_file_for_spreadsheets_and_numbers_do_not(path, settings):
    drive = Drive(CSVFile("rows", path, **settings)).batch([{"=x": each} for each in FORMULAS + HARMLESS]).finish()
    assert cells(path) == ["'=x", *(f"'{each}" for each in FORMULAS), *map(str, HARMLESS)]
    assert not drive.events


def test_formulas_are_escaped_on_shards_too(path):
    worker = OnWorker(CSVFile("rows", path, escape_formulas=True, max_rows=1))
    worker.commit([{"x": "=1"}])
    assert cells(path.with_stem("rows-000001")) == ["x", "'=1"]


@pytest.mark.parametrize(("name", "values"), [("x", FORMULAS), ("=x", HARMLESS)])
def test_another_file_keeps_its_text_and_one_warning_names_the_option(path, name, values):
    drive = Drive(CSVFile("rows", path)).batch([{name: each} for each in values]).finish()
    assert cells(path) == [name, *map(str, values)]
    [(event, text, level)] = drive.events
    assert (event, level, "escape_formulas=True" in text) == ("sink.formula", "warning", True)


@pytest.mark.parametrize(
    ("settings", "values"), [({}, HARMLESS), ({"encoding": "utf-8-sig", "escape_formulas": False}, FORMULAS)]
)
def test_nothing_is_said_without_formulas_or_if_the_user_wants_them(path, settings, values):
    drive = Drive(CSVFile("rows", path, **settings)).batch([{"x": each} for each in values]).finish()
    assert (cells(path), drive.events) == (["x", *map(str, values)], [])


def test_a_run_that_began_without_escaping_resumes_with_its_header(path):
    state = Drive(CSVFile("rows", path, escape_formulas=False)).batch([{"=x": "=1"}]).finish().node.snapshot()
    drive = Drive(CSVFile("rows", path, escape_formulas=True))
    drive.node.restore(state)
    drive.batch([{"=x": "=2"}]).finish()
    assert cells(path) == ["=x", "=1", "'=2"]
