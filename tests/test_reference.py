"""The documentation site builds without a warning, has everything that is public, and works in a browser."""

import html
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Page

from docs.site.internals import INTERNAL
from streamweave_lab.ops.metrics.series_limit import FOLDED
from streamweave_lab.status.metrics import FAMILIES
from tests.browser.lab import a_browser
from tests.promises import commands, names, routes
from tests.promises.test_links import LINKS

pytestmark = pytest.mark.systems

ROOT = Path(__file__).parent.parent

# This runs in a process of its own, because Sphinx changes the classes that it reads.
BUILD = """
import gc, json, sys
gc.disable()  # a build keeps nearly all that it makes, and looking for garbage took a fifth of its time
from sphinx.application import Sphinx
import streamweave_lab as sw

def brand_new():
    "Do something that no page lists."

sw.brand_new = brand_new
sw.__all__.append("brand_new")

site = Sphinx(".", "docs", sys.argv[1], sys.argv[1] + "/.doctrees", "html", status=None, warning=sys.stderr)
site.build()
objects = [name for domain in ("py", "std") for name, *_ in site.env.get_domain(domain).get_objects()]
routes = site.env.tocs["docs/reference/http"].astext().split("\\n\\n")
(site.outdir / "described.json").write_text(json.dumps([*objects, *routes]))
gc.freeze()  # Python collects once more when it ends
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("site")
    built = subprocess.run([sys.executable, "-c", BUILD, folder], cwd=ROOT, capture_output=True, text=True, check=False)
    assert built.returncode == 0, built.stderr
    (folder / "warnings.txt").write_text(built.stderr, encoding="utf-8")
    return folder


@pytest.fixture(scope="module")
def described(site: Path) -> set[str]:
    """Everything that the site describes."""
    return set(json.loads((site / "described.json").read_text(encoding="utf-8")))


@pytest.fixture(scope="module")
def tab() -> Iterator[Page]:
    """A browser tab without a network. It opens the site as files, as a reader of the workflow's artifact does."""
    with a_browser() as browser:
        yield browser.new_page(offline=True)


def test_the_site_builds_without_a_warning(site: Path) -> None:
    assert (site / "warnings.txt").read_text(encoding="utf-8") == ""


def test_the_reference_has_every_public_name(described: set[str]) -> None:
    public = [re.sub(r"^sw\.", "streamweave_lab.", name) for name in names.describe()["names"]]
    assert [name for name in public if name not in described] == []


def test_the_reference_has_every_class_that_programs_get_objects_of(described: set[str]) -> None:
    short = {name.rpartition(".")[2] for name in described} | {"TableNode"}  # as `names` calls sw.Table
    only_from_internal_members = {
        "AtOnce",
        "Cursor",
        "Database",
        "FileSource",
        "RecordStorage",
        "Recorded",
        "TableFile",
    }
    assert names.describe(with_core=False)["classes"].keys() - short == only_from_internal_members


def test_a_new_public_name_appears_by_itself(described: set[str]) -> None:
    assert "streamweave_lab.brand_new" in described


def test_the_reference_has_every_option_of_every_command(described: set[str]) -> None:
    commanded = commands.describe(commands.main())
    options = [f"{command.replace(' ', '-')}.{name}" for command, found in commanded.items() for name in found]
    ours = [option for option in options if ".--" in option and not option.endswith("--help")]
    assert ours
    assert [option for option in ours if option not in described] == []


def test_the_reference_has_every_http_route(described: set[str]) -> None:
    paths = routes.described()["paths"]
    assert [
        f"{way.upper()} {path}"
        for path, ways in paths.items()
        for way in ways
        if f"{way.upper()} {path}" not in described
    ] == []


def test_the_reference_describes_every_metric_as_it_is(site: Path, tab: Page) -> None:
    tab.goto(f"{site.as_uri()}/docs/reference/metrics.html")
    rows = [row.locator("td").all_inner_texts() for row in tab.locator("#all-metrics tbody tr").all()]
    suffixes = {"counter": "_total", "info": "_info"}
    assert rows == [
        [
            family.metric + suffixes.get(family.kind, ""),
            family.kind,
            ", ".join(family.labels) or "–",
            f"{family.instrument} {family.unit}".strip(),
            family.what,
        ]
        for family in (*FAMILIES, FOLDED)
    ]


def test_members_are_described_where_users_look_and_internal_ones_nowhere(described: set[str]) -> None:
    wanted = ("Collect.to_pandas", "Source.lag", "LocalRun.explain", "connectors.RedisServer.password")
    assert [name for name in wanted if f"streamweave_lab.{name}" not in described] == []
    assert [name for name in described if name.endswith((".one_value", ".on_epoch", ".NodeRunner"))] == []


def test_the_list_of_internal_members_names_only_what_exists() -> None:
    existing = {name for kind in names.describe()["classes"].values() for name in kind["has"]}
    assert {*" ".join(INTERNAL.values()).split()} - existing == set()


def test_signatures_have_no_markup_and_no_private_names(site: Path) -> None:
    pages = "".join(page.read_text(encoding="utf-8") for page in site.glob("docs/reference/*.html"))
    found = re.findall(r'<dt class="sig sig-object py".*?</dt>', pages, re.DOTALL)
    signatures = [html.unescape(re.sub(r"<.*?>", "", each)) for each in found]
    noise = r"[~<]|\b_[A-Z]|_co\b|_contra\b|\[\[\.\.\.|typing\.|collections\.|Annotated|mappingproxy"
    assert len(signatures) > 1000
    assert [each for each in signatures if re.search(noise, each)] == []


def test_the_site_does_not_show_the_environment_of_its_build(site: Path) -> None:
    shows_it = "PYTEST_CURRENT_TEST" in (site / "docs/reference/configuration.html").read_text(encoding="utf-8")
    assert not shows_it


def test_docstrings_show_lists_and_highlighted_code(site: Path, tab: Page) -> None:
    tab.goto(f"{site.as_uri()}/docs/reference/operators.html")
    docstring = tab.locator('[id="streamweave_lab.Call"] + dd')
    assert docstring.locator("li code").count()
    assert docstring.locator("pre .s2").count()
    assert "`" not in tab.inner_text("article")


def test_the_sidebar_has_groups_and_folds_long_lists(site: Path, tab: Page) -> None:
    tab.goto(f"{site.as_uri()}/README.html")
    captions = tab.locator(".sidebar-tree .caption-text").all_text_contents()
    assert captions == ["Start", "Guide", "Connectors", "Operate", "Project", "Reference"]
    for page in ("reference/graphs", "teach/01_quickstart", "runbooks/not_ready"):
        link = tab.locator(f'.sidebar-tree a[href$="{page}.html"]')
        assert (page, link.count(), link.is_visible()) == (page, 1, False)


def test_every_old_link_leads_to_its_anchor_on_the_site(site: Path) -> None:
    def works(link: str) -> bool:
        name, _, anchor = link.partition("#")
        page = (site / name).with_suffix(".html")
        text = page.read_text(encoding="utf-8")
        if moved := re.search(r'location\.replace\("(.*?)"', text):
            text = (page.parent / moved[1]).read_text(encoding="utf-8")
        return not anchor or f' id="{anchor}"' in text

    assert [link for link in LINKS if not works(link)] == []


def test_a_redirect_keeps_the_anchor(site: Path, tab: Page) -> None:
    tab.goto(f"{site.as_uri()}/docs/workers.html#security", wait_until="commit")
    tab.wait_for_url("**/docs/operate/workers.html#security")


BEST_RESULTS = {
    "dead-letter": "docs/explore/errors.html",
    "dead letters": "docs/explore/errors.html",
    "exactly once": "docs/operate/guarantees.html",
    "backpressure": "docs/explore/slow-graphs.html",
    "install": "docs/learn/install.html",
    "window": "docs/explore/windows.html",
    "TTL": "docs/explore/state.html",
    "cdc": "docs/explore/changing-tables.html",
    "expire_after": "docs/explore/state.html",
    "IntervalJoin": "docs/explore/joins.html",
    "upsert": "docs/explore/connectors/tables.html",
    "high availability": "docs/operate/workers.html",
}


@pytest.mark.parametrize("words", BEST_RESULTS)
def test_the_search_has_the_page_about_a_topic_among_its_first_results(site: Path, tab: Page, words: str) -> None:
    tab.goto(f"{site.as_uri()}/search.html?q={words}")
    tab.get_by_text("Search finished").wait_for()
    links = tab.locator("ul.search a").evaluate_all("links => links.slice(0, 5).map(link => link.pathname)")
    assert (site / BEST_RESULTS[words]).as_posix() in links


def test_code_of_95_columns_fits_on_a_laptop_and_the_page_on_a_phone(site: Path, tab: Page) -> None:
    fits = "element => element.scrollWidth <= element.clientWidth"
    tab.goto(f"{site.as_uri()}/docs/explore/errors.html")
    code = tab.locator(".highlight-python pre").first
    code.evaluate("element => element.textContent = 'x'.repeat(95)")
    for width in (390, 1100, 1400):
        tab.set_viewport_size({"width": width, "height": 900})
        assert tab.locator("html").evaluate(fits)
    assert code.evaluate(fits)
