"""The jobs that the benchmark `operators` times are right, and those with a bar stay on columns."""

import pytest

import streamweave_lab as sw
from tests.benchmarks.columns import joins, operators
from tests.benchmarks.columns.event_files import Files
from tests.benchmarks.columns.operator_jobs import JOBS
from tests.benchmarks.columns.operators import BARS, check, clear, graph_of
from tests.benchmarks.report import QUICK

pytestmark = pytest.mark.costly


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    return Files(tmp_path_factory.mktemp("events"), 20_000)


@pytest.mark.parametrize("name", JOBS)
def test_a_job_gives_the_values_of_polars(name, files):
    check(JOBS[name], files)


@pytest.mark.parametrize("name", BARS)
def test_a_job_with_a_bar_makes_no_rows_of_its_table(name, files):
    clear(files)
    nodes = graph_of(JOBS[name], files, sw.Count("out")).run_to_end().status().nodes
    assert {node.columns_note for node in nodes} - {None} == {"It works on columns."}


def test_a_job_whose_library_is_missing_is_left_out_and_named(monkeypatch, capsys):
    monkeypatch.setenv(QUICK, "1")
    monkeypatch.setitem(JOBS, "select", JOBS["select"]._replace(needs="no_such_library"))
    monkeypatch.setattr(operators, "alone", lambda _, rounds, *__: operators.measured(rounds, ["select", "filter"]))
    assert [result.what for result in operators.measure(1)] == ["filter", "filter", "geometric mean of 1 jobs"]
    assert "The job select is left out, because no_such_library is not installed." in capsys.readouterr().out


def test_joins_are_measured_without_flink(monkeypatch, tmp_path):
    monkeypatch.delenv(joins.FLINK, raising=False)
    monkeypatch.setattr(joins, "ROWS", 2000)
    assert list(joins.measured("interval_join", tmp_path, 1)) == ["ours", "Polars"]
