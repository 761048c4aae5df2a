"""The documentation site builds without a warning, and its reference has everything that is public."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.promises import commands, names, routes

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

site = Sphinx(".", "docs", sys.argv[1] + "/site", sys.argv[1], "dummy", status=None, warning=sys.stderr)
site.build()
objects = [name for domain in ("py", "std") for name, *_ in site.env.get_domain(domain).get_objects()]
routes = site.env.tocs["docs/reference/http"].astext().split("\\n\\n")
print(json.dumps([*objects, *routes]))
gc.freeze()  # Python collects once more when it ends
"""


@pytest.fixture(scope="module")
def described(tmp_path_factory: pytest.TempPathFactory) -> set[str]:
    """Everything that the site describes, after a build without a warning."""
    build = [sys.executable, "-c", BUILD, str(tmp_path_factory.mktemp("site"))]
    built = subprocess.run(build, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (built.returncode, built.stderr) == (0, "")
    return set(json.loads(built.stdout))


def test_the_reference_has_every_public_name(described: set[str]) -> None:
    public = [re.sub(r"^sw\.", "streamweave_lab.", name) for name in names.describe()["names"]]
    assert [name for name in public if name not in described] == []


def test_the_reference_has_every_class_that_programs_get_objects_of(described: set[str]) -> None:
    short = {name.rpartition(".")[2] for name in described}
    assert [name for name in names.describe()["classes"] if name not in short] == []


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
