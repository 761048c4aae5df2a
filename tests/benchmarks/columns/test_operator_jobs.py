"""The jobs that the benchmark `operators` times are right, and those with a bar stay on columns."""

import pytest

import streamweave_lab as sw
from tests.benchmarks.columns.event_files import Files
from tests.benchmarks.columns.operator_jobs import JOBS
from tests.benchmarks.columns.operators import BARS, check, clear, graph_of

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
