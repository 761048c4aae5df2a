"""Every Python example in the README, on the pages under docs/, and at the front door runs."""

import ast
import asyncio
import doctest
import json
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


PAGES = sorted(path.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("*.md"))
SIGNPOSTS = ("docs/deployment.md", "docs/testing.md")
"""Earlier releases name these addresses, so each has a link to its page."""
MANUAL = [page for page in PAGES if page not in SIGNPOSTS and not page.startswith("docs/reference/")]

WITH_EXAMPLES = (
    "calculating charts columns connectors csv feeding files formats history joins mermaid operators parts runs "
    "signals slow-graphs streams tables time tracing upgrades workers writing-files"
)


@pytest.mark.usefixtures("patient_record")
@pytest.mark.parametrize("page", [page for page in MANUAL if Path(page).stem in WITH_EXAMPLES.split()])
def test_the_examples_of_a_page_run(page: str) -> None:
    assert examples(page)
    names = {"__name__": "__main__"}
    for example in examples(page):
        if awaiting := eval(compile(example, page, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names):
            asyncio.run(awaiting)


def prose_of(path: Path) -> str:
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".ipynb":
        cells = [cell for cell in json.loads(text)["cells"] if cell["cell_type"] == "markdown"]
        text = "\n\n".join("".join(cell["source"]) for cell in cells)
    return re.sub(r"```.*?```", "", text, flags=re.DOTALL)


def leads_somewhere(link: str, page: Path) -> bool:
    name, _, anchor = link.partition("#")
    target = page.parent / name if name else page
    if not target.exists():
        return False
    if not anchor or target.suffix != ".md":
        return True
    headings = re.findall(r"^#+ (.*)$", prose_of(target), re.MULTILINE)
    return anchor in {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


TOP_PAGES = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md")
NOTEBOOKS = sorted(path.relative_to(ROOT).as_posix() for path in ROOT.glob("notebooks/*/*.ipynb"))


@pytest.mark.parametrize("page", [*TOP_PAGES, "notebooks/glossary.md", *PAGES, *NOTEBOOKS])
def test_every_link_to_a_file_of_the_project_leads_to_that_file_and_heading(page: str) -> None:
    text = prose_of(ROOT / page)
    links = re.findall(r"\]\(([^)]+)\)", text) + re.findall(r'src="([^"]+)"', text)
    assert [link for link in links if "://" not in link and not leads_somewhere(link, ROOT / page)] == []


def test_the_pages_that_earlier_releases_name_are_still_there() -> None:
    assert {"docs/failures.md", *SIGNPOSTS} <= {*PAGES}


def test_every_page_that_the_package_names_is_there() -> None:
    files = [*(ROOT / "streamweave_lab").rglob("*.py"), *(ROOT / "streamweave_lab").rglob("*.yml")]
    named = {page for file in files for page in re.findall(r"\bdocs/[\w/-]+\.md", file.read_text(encoding="utf-8"))}
    assert "docs/failures.md" in named
    assert named <= {*PAGES}


def test_the_readme_names_every_page() -> None:
    text = (ROOT / "README.md").read_text(encoding="utf-8")
    assert [page for page in MANUAL if f"({page})" not in text] == []


def test_each_headline_figure_of_the_readme_is_one_of_the_page_on_performance() -> None:
    def figures(text: str) -> set[str]:
        return set(re.findall(r"\d+(?:[.,]\d+)*", text))

    headlines = (ROOT / "README.md").read_text(encoding="utf-8").partition("## How fast it is")[2].partition("\n## ")[0]
    assert figures(headlines)
    assert figures(headlines) <= figures((ROOT / "docs/performance.md").read_text(encoding="utf-8"))
