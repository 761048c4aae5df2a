"""The manual has the form that README.md in this folder describes, and its links lead somewhere."""

import json
import re
from pathlib import Path

import pytest

from tests.manual.blocks import PAGES, ROOT, blocks_of
from tests.promises.test_links import leads_somewhere


def text_of(page):
    return (ROOT / page).read_text(encoding="utf-8")


README = text_of("README.md")
CONTENTS = text_of("docs/contents.md")
MANUAL = [page for page in PAGES if "/reference/" not in page]
_GUIDE_LINKS = CONTENTS.partition("**Guide:**")[2].partition("**Connectors:**")[0]
GUIDE = [f"docs/{link}" for link in re.findall(r"\]\((.*?)\)", _GUIDE_LINKS)]
OTHERS = ("*.md", "notebooks/*.md", "notebooks/*/*.ipynb", "streamweave_lab/*.md", "tests/**/README.md")


def prose_of(path: Path) -> str:
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".ipynb":
        cells = [cell for cell in json.loads(text)["cells"] if cell["cell_type"] == "markdown"]
        text = "\n\n".join("".join(cell["source"]) for cell in cells)
    return re.sub(r"```.*?```", "", text, flags=re.DOTALL)


def test_every_link_to_a_file_of_the_project_leads_to_that_file_and_heading():
    def works(link, page):
        name, _, anchor = link.partition("#")
        if anchor:
            return leads_somewhere(f"{name or page.name}#{anchor}", page.parent)
        return (page.parent / name).exists()

    pages = {path for pattern in (*PAGES, *OTHERS) for path in ROOT.glob(pattern)}
    links = [(page, link) for page in sorted(pages) for link in re.findall(r"\]\(([^)]+)\)", prose_of(page))]
    assert [f"{page}: {link}" for page, link in links if "://" not in link and not works(link, page)] == []


def test_every_page_that_the_package_names_is_there() -> None:
    files = [*(ROOT / "streamweave_lab").rglob("*.py"), *(ROOT / "streamweave_lab").rglob("*.yml")]
    named = {page for file in files for page in re.findall(r"\bdocs/[\w/-]+\.md", file.read_text(encoding="utf-8"))}
    assert "docs/failures.md" in named
    assert named <= {*PAGES}


def test_the_contents_name_every_page():
    pages = {page for page in MANUAL if not text_of(page).startswith("Moved to")} - {"README.md", "docs/contents.md"}
    assert [page for page in pages if f"({page.removeprefix('docs/')})" not in CONTENTS] == []


def test_the_readme_has_one_picture_and_few_links_of_which_one_leads_to_the_contents():
    links = re.findall(r"\]\((.*?)\)", README)
    assert sum(link.endswith(".png") for link in links) == 1
    assert "docs/contents.md" in links
    assert len(links) <= 30


def test_every_page_of_the_guide_opens_with_an_example_and_its_output():
    def opens_so(page):
        first, introduction = blocks_of(page)[0], text_of(page).partition("```")[0]
        return len(introduction.split()) < 80 and not first.is_excerpt and (first.output or first.picture)

    assert GUIDE
    assert [page for page in GUIDE if not opens_so(page)] == []


def test_the_manual_is_short_and_full_of_examples():
    words = sum(len(text_of(page).split()) for page in MANUAL)
    prose = sum(len(prose_of(ROOT / page).split()) for page in MANUAL)
    blocks = sum(text_of(page).count("```") // 2 for page in MANUAL)
    assert words <= 40_000
    assert sum(len(text_of(page).split()) for page in PAGES) <= 68_000, "with the reference"
    assert prose / blocks <= 130


@pytest.mark.systems
def test_every_picture_is_shown_and_has_a_scene_that_takes_it():
    from tests.manual.pictures.__main__ import NAMES

    shown = {name for page in PAGES for name in re.findall(r"([\w-]+)\.png\)", text_of(page))}
    assert {file.stem for file in ROOT.glob("docs/**/*.png")} == shown == NAMES


def test_each_headline_figure_of_the_readme_is_one_of_the_page_on_performance() -> None:
    def figures(text: str) -> set[str]:
        return set(re.findall(r"\d+(?:[.,]\d+)*", text))

    headlines = README.partition("## How fast it is")[2].partition("\n## ")[0]
    sections = text_of("docs/performance.md").split("\n## ")
    measured = "".join(each for each in sections if each.startswith(("Headline", "Table jobs", "Two workers")))
    assert figures(headlines)
    assert figures(headlines) <= figures(measured)
