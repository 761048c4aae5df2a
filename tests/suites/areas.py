"""Which tests belong to which code. `tests/run changed` runs them in full, and `tests/run mutants` looks among them.

A file has the tests of each line below that fits it. A file of the package also has those of the nearest folder of
`tests` with the same path, unless a line fits it more closely. A helper of the tests has the tests that import it.
"""

import re
from collections import defaultdict
from collections.abc import Iterable
from functools import cache
from itertools import product
from pathlib import Path, PurePosixPath

ROOT = Path(__file__).parents[2]
CORE = "streamweave_lab/engine/core"
_MODULE = re.compile(r"\b(tests(?:\.\w+)*)(?: import (\([^)]*\)|.*))?")

_PACKAGE = {
    "__init__.py": "promises/test_names.py test_front_door.py test_import.py test_reference.py typing",
    "cli/course": "browser/lite colab",
    "cli/service ops/deploy": "journeys systems/life",
    "cluster": "systems/kills verbs",
    "columns": "connectors/files/write/test_columns_to_files.py judge",
    "connector_base": "connectors/base connectors/files/write connectors/sql systems/shared",
    "connector_base/splits": "systems/kafka systems/mqtt systems/redis",
    "connectors/files/objects.py": "connectors/files connectors/lakes systems/lakes",
    "connectors/files/write": (
        "connectors/base connectors/files/write connectors/test_written_values.py promises/test_folders.py"
    ),
    "connectors/files/write/staged connectors/lakes": "connectors/lakes systems/lakes",
    "connectors/formats": "connectors/files/read judge",
    "connectors/kafka": "systems/kafka systems/shared",
    "connectors/messages": "systems/kafka systems/mqtt systems/redis systems/shared systems/web",
    "connectors/mqtt": "systems/mqtt systems/shared",
    "connectors/redis": "systems/redis systems/shared",
    "connectors/sql": "connectors/base connectors/sql connectors/test_written_values.py operators/newest",
    "connectors/web": "systems/shared systems/web",
    "engine/checkpoints": "engine/resuming engine/test_suspend.py state",
    "engine/core": "engine random_graphs verbs",
    "engine/core/runners/calls": "operators/calls",
    "engine/resuming": "engine/checkpoints engine/resuming promises/test_stored.py",
    "errors.py": "engine/core engine/starting",
    "examples": "cli/commands/test_headless.py notebooks",
    "graph/code": "engine/resuming graph",
    "graph/copying": "engine/core/snapshots graph/parts operators/deep_copies",
    "graph/drawing": "browser/drawing",
    "graph/operations graph/values": "graph/fields graph/operations judge",
    "helpers": "engine/core engine/starting helpers",
    "helpers/extras.py": "extras",
    "helpers/installation.py": "promises/test_names.py",
    "helpers/network_errors.py": "systems/web",
    "helpers/platforms": "browser/lite browser/test_marimo.py",
    "helpers/showing.py": "engine/test_showing.py",
    "jupyter": "browser/test_quickstart.py",
    "jupyter/static": "browser/console browser/drawer jupyter/test_assets.py",
    "launch": "engine/starting verbs",
    "operators/combining operators/keyed operators/windows": "judge",
    "operators/map_batches": "columns",
    "ops/alerts status/diagnosis": "troubles",
    "state": "engine/checkpoints promises/test_stored.py",
    "status/advice": "cures status/test_advice.py",
    "status/signals": "engine/readings",
    "tables_and_charts to_jupyter widgets.py": "jupyter",
}
_OTHERS = {
    ".ci .github tests/install-programs tests/lock tests/make-environment tests/run": "tests/suites",
    "CHANGELOG.md CONTRIBUTING.md README.md SECURITY.md docs notebooks/glossary.md streamweave_lab/README.md": (
        "tests/manual tests/test_reference.py"
    ),
    "binder": "tests/browser/test_binder_environment.py tests/notebooks/test_binder.py",
    "frontend": "tests/browser/console tests/browser/drawer tests/browser/drawing tests/jupyter/test_assets.py",
    "frontend/lab streamweave_lab/jupyter/lab": (
        "tests/browser/test_lab_extension.py tests/cli/commands/test_quickstart_lab.py tests/jupyter/lab"
    ),
    "notebooks/runbooks streamweave_lab/runbooks": "notebooks/runbooks tests/notebooks",
    "notebooks/teach": "notebooks/teach tests/browser/lite tests/notebooks",
    "pyproject.toml": "tests/extras tests/suites",
    "quickstart.py": "tests/test_quickstart_script.py",
    "tests/conftest.py": "tests/suites",
    "tests/locked.txt": "notebooks tests",
    "tests/messages.txt": "tests/test_messages.py",
}
LINES = [
    *(
        (f"streamweave_lab/{code}", f"tests/{test}")
        for codes, tests in _PACKAGE.items()
        for code, test in product(codes.split(), tests.split())
    ),
    *(pair for codes, tests in _OTHERS.items() for pair in product(codes.split(), tests.split())),
]
"""Pairs of a file or folder, and tests that belong to it."""


def file_of(test: str) -> str:
    """Return the file in the id of a test."""
    return test.partition("::")[0]


def is_under(path: str, folders: Iterable[str]) -> bool:
    """Return whether a path is one of these, or lies in one."""
    return f"{path}/".startswith(tuple(f"{folder}/" for folder in folders))


def tests_of(path: str) -> set[str]:
    """Return the folders and files of the tests that belong to a file or folder, which may have been deleted."""
    lines = [(code, test) for code, test in LINES if is_under(path, [code])]
    found = {test for _, test in lines}
    top, *rest = PurePosixPath(path).parts
    if top == "streamweave_lab":
        return found | _nearest_tests(rest, least=max((code.count("/") for code, _ in lines), default=1))
    if top == "tests" and not found:
        return _users_of(path)
    return found


def _nearest_tests(parts: list[str], least: int = 1) -> set[str]:
    """Return the deepest folder of `tests` along this path that has tests, and at least so many of its parts."""
    for length in range(len(parts), least - 1, -1):
        folder = PurePosixPath("tests", *parts[:length])
        if any((ROOT / folder).rglob("test_*.py")):
            return {str(folder)}
    return set()


def _users_of(path: str) -> set[str]:
    """Return the tests that import a file of `tests`, also through helpers. Data and programs serve their folder."""
    users, waiting = set(), [path]
    while waiting:
        file = waiting.pop()
        if file not in users:
            users.add(file)
            waiting += _importers()[file]
    tests = {file for file in users if PurePosixPath(file).name.startswith("test_")}
    folders = {file.removesuffix("/conftest.py") for file in users if file.endswith("/conftest.py")} - {"tests"}
    return tests | folders or _nearest_tests([*PurePosixPath(path).parts[1:]])


@cache
def _importers() -> dict[str, list[str]]:
    """Search the text, because tests also name modules in programs and after `python -m`."""
    importers = defaultdict(list)
    for file in (ROOT / "tests").rglob("*.py"):
        for module, imported in _MODULE.findall(file.read_text(encoding="utf-8")):
            for name in [module, *(f"{module}.{part}" for part in re.findall(r"\w+", imported))]:
                importers[f"{name.replace('.', '/')}.py"].append(file.relative_to(ROOT).as_posix())
    return importers
