"""The spaces in "a, b" go in every graph. They stay, with a warning, only for programs and runs that rely on them."""

import csv
import io

import pytest

import streamweave_lab as sw
from streamweave_lab import col
from streamweave_lab.connectors import CSV
from streamweave_lab.connectors.formats.findings import Findings
from tests.connectors.formats.test_csv_and_xlsx import parser_for
from tests.connectors.formats.test_text_as_values import saved, through

__all__ = ["saved"]

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

FUEL = "at, station, litres\n1, Harbour, 30.5\n2, Mill, 12.0\n"
FILES = {
    "all": FUEL,
    "quoted": FUEL + '3, " Mill, old ", 8.5\n',
    "empty cells": FUEL + "3, Mill,\n",
    "some rows": FUEL + "3,Mill,8.5\n",
    "one column": "at, station,litres\n1, Harbour,30.5\n",
    "semicolons": FUEL.replace(",", ";"),
}


@pytest.mark.parametrize("text", FILES.values(), ids=FILES)
@pytest.mark.parametrize("options", [{}, {"time": "at"}, {"types": "text"}, {"types": {}}], ids=str)
def test_names_and_cells_lose_their_spaces_in_every_graph(saved, text, options):
    rows = csv.DictReader(io.StringIO(text), delimiter=text[2], skipinitialspace=True)
    stations, source = [row["station"] for row in rows], CSV("rows", saved(text), **options)
    assert [row["station"] for row in through(source)] == stations
    assert through(source, sw.Map("name", lambda row: row["station"])) == stations
    assert through(source, sw.Select("brief", "station"), sw.Map("name", "station")) == stations
    assert len(through(source, sw.Filter("here", col("station") == "Harbour"))) == 1


@pytest.mark.parametrize("shards", [None, 4])
def test_the_files_of_a_folder_agree_with_and_without_spaces(saved, shards):
    saved(FUEL.replace(" ", ""), "a.csv")
    source = CSV("rows", saved(FUEL + "3, Harbour, 1.5\n" * 3000, "b.csv").parent)
    path = source >> sw.Filter("here", col("station") == "Harbour") >> sw.Count("out")
    assert sw.Graph("g", path).run_to_end(shards=shards)["out"].count == 3002


def test_a_growing_file_is_judged_by_its_header():
    parser = parser_for("at, station\n")
    assert parser.parse("at, station\n1, Mill\n2,Mill\n", 1) == [{"at": at, "station": "Mill"} for at in "12"]


def test_spaces_stay_if_they_are_asked_for_or_only_some_cells_have_them(saved):
    assert through(CSV("rows", saved(FUEL), skip_spaces=False))[0][" station"] == " Harbour"
    assert through(CSV("rows", saved('at,n," note"\n1,2, indented\n')))[0][" note"] == " indented"


class Stations(sw.Step):
    def on_item(self, row):
        self.emit(self.out, {"station": row[" station"]})


@pytest.mark.parametrize(
    "step",
    [
        sw.Map("name", col(" station")),
        sw.Map("name", lambda row: row.get(" station")),
        Stations("name"),
        sw.Filter("here", col("station") == " Harbour"),
        sw.Filter("here", col("station").is_in([" Harbour"])),
    ],
)
def test_a_program_that_relies_on_the_spaces_keeps_them_with_a_warning(saved, step):
    with pytest.warns(RuntimeWarning, match="spaces after the delimiters.*skip_spaces=False") as caught:
        first = through(CSV("rows", saved(FUEL)), step)[0]
    assert "' Harbour'" in repr(first)
    assert len(caught) == 1
    assert through(CSV("rows", saved(FUEL), skip_spaces=False), step)[0] == first


def test_a_text_that_is_only_appended_keeps_no_spaces(saved):
    assert through(CSV("rows", saved(FUEL)), sw.Map("text", col("station") + " litres"))[0] == "Harbour litres"


@pytest.mark.parametrize(("is_earlier", "name"), [(True, " station"), (False, "station")])
def test_a_new_file_of_a_resumed_run_is_read_as_the_run_began(is_earlier, name):
    first = parser_for("at,station\n1,Mill\n")
    state, known = first.snapshot(), dict(first.findings.known)
    if is_earlier:
        del state["keeps_spaces"], known["keeps spaces"]
    of_a_folder, of_a_rotated_file = (type(first)(first._options, guess=False) for _ in range(2))
    of_a_folder.findings = Findings(known)
    first.findings = of_a_rotated_file.findings
    first.restore(state)
    for parser in (of_a_folder, of_a_rotated_file):
        parser.begin(FUEL, complete=True)
        assert name in parser.parse(FUEL, 1)[0]
        assert ("source.spaces_kept" in dict(parser.findings.take_warnings())) is is_earlier
