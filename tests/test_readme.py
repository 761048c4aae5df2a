"""Every Python example in the README, on the pages under docs/, and at the front door runs."""

import ast
import asyncio
import doctest
import re
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

import streamweave_lab

ROOT = Path(__file__).parent.parent


def examples(page: str) -> list[str]:
    return re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(encoding="utf-8"), re.DOTALL)


def test_the_example_of_the_readme_gives_what_pandas_computes() -> None:
    (example,) = examples("README.md")
    names: dict[str, Any] = {}

    async def in_a_notebook() -> None:
        exec(compile(example, "README.md", "exec"), names)
        await names["run"].done()

    asyncio.run(in_a_notebook())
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


PAGES = sorted(path.relative_to(ROOT).as_posix() for path in (ROOT / "docs").glob("*.md"))


WITH_EXAMPLES = (
    "calculating charts columns connectors csv feeding files formats history joins mermaid operators runs "
    "slow-graphs streams tables time upgrades workers writing-files"
)


@pytest.mark.usefixtures("patient_record")
@pytest.mark.parametrize("page", [f"docs/{name}.md" for name in WITH_EXAMPLES.split()])
def test_the_examples_of_a_page_run(page: str) -> None:
    assert examples(page)
    names = {"__name__": "__main__"}
    for example in examples(page):
        if awaiting := eval(compile(example, page, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names):
            asyncio.run(awaiting)


@pytest.mark.parametrize("page", ["README.md", "CONTRIBUTING.md", *PAGES])
def test_every_link_to_a_file_of_the_project_leads_somewhere(page: str) -> None:
    text = re.sub(r"```.*?```", "", (ROOT / page).read_text(encoding="utf-8"), flags=re.DOTALL)
    links = re.findall(r"\]\(([^)#]+)[^)]*\)", text) + re.findall(r'src="([^"]+)"', text)
    assert [link for link in links if "://" not in link and not (ROOT / page).parent.joinpath(link).exists()] == []


def test_the_readme_names_every_page() -> None:
    text = (ROOT / "README.md").read_text(encoding="utf-8")
    assert [page for page in PAGES if f"({page})" not in text] == []


def test_each_headline_figure_of_the_readme_is_one_of_the_page_on_performance() -> None:
    def figures(text: str) -> set[str]:
        return set(re.findall(r"\d+(?:[.,]\d+)*", text))

    headlines = (ROOT / "README.md").read_text(encoding="utf-8").partition("## How fast it is")[2].partition("\n## ")[0]
    assert figures(headlines)
    assert figures(headlines) <= figures((ROOT / "docs/performance.md").read_text(encoding="utf-8"))
