"""Every example of the manual runs, and shows what its page says."""

import asyncio
import doctest

import pandas as pd
import pytest

import streamweave_lab
from tests.manual.blocks import BLOCKS, blocks_of, noting_graphs
from tests.manual.cells import fits, outputs_of, run_cell
from tests.manual.refresh import refreshed

each_page = pytest.mark.parametrize("page", sorted({block.page for block in BLOCKS if not block.is_excerpt}))


@each_page
@pytest.mark.usefixtures("patient_record")
def test_the_examples_of_a_page_show_their_outputs(page):
    files_with_graphs = set()
    with noting_graphs(lambda _, file: files_with_graphs.add(file)):
        shown = outputs_of(blocks_of(page))
    wrong = {str(block): text for block, text in shown.items() if not fits(block.output, text)}
    assert wrong == {}, f"if these are right, run: python -m tests.manual.refresh {page}"
    missed = [str(block) for block in shown if block.file in files_with_graphs and not block.may_build_a_graph]
    assert missed == [], "teach `may_build_a_graph` how these get their graphs, so that they also run with a store"


@each_page
@pytest.mark.long
def test_the_examples_of_a_page_can_run_again_beside_their_files(page):
    assert outputs_of(blocks_of(page) * 2)


@pytest.mark.parametrize(
    ("written", "shown"), [("1", "12"), ("", "1"), ("1", ""), ("a … c", "a b d"), ("1.5", "105"), ("1 2", "12")]
)
def test_another_output_does_not_fit(written, shown):
    assert not fits(written, shown)


def test_a_refresh_corrects_adds_and_removes_outputs_and_keeps_one_that_fits(tmp_path):
    def page(*outputs):
        cells = zip(("1 + 1", "print('a')", "n = 3", "[1, 2, n]"), outputs, strict=True)
        return "".join(f"```python\n{code}\n```\n\n" + (text and f"```output\n{text}\n```\n\n") for code, text in cells)

    (tmp_path / "page.md").write_text(page("3", "", "3", "[1, …]"), encoding="utf-8")
    assert refreshed(str(tmp_path / "page.md")) == page("2", "a", "", "[1, …]")


def test_the_example_of_the_readme_gives_what_pandas_computes():
    (example,) = blocks_of("README.md")
    names = {}
    asyncio.run(run_cell(example.code, example.file, names))
    frame, found = names["frame"], names["run"]["out"].to_pandas()
    assert frame["temp"].isna().any()
    assert frame["temp"].min() == -999
    valid = frame[frame["temp"] > -50]
    start = valid["at"].dt.tz_localize("UTC").dt.floor("5min").rename("start")
    wanted = valid.groupby(["sensor", start])["temp"].agg(mean="mean", max="max", n="size").reset_index()
    assert list(found) == ["sensor", "start", "end", "mean", "max", "n"]
    found = found.drop(columns="end").sort_values(["sensor", "start"], ignore_index=True)
    pd.testing.assert_frame_equal(found, wanted, check_dtype=False)


def test_the_example_at_the_front_door_runs() -> None:
    assert doctest.testmod(streamweave_lab) == doctest.TestResults(failed=0, attempted=6)
