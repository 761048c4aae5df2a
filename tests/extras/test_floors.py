"""A package that is older than its floor names the command that upgrades it. The floors come from our metadata."""

import pickle
import shlex
import sys
import warnings
from collections.abc import Callable, Iterator
from importlib import import_module
from pathlib import Path

import pytest
from packaging.requirements import Requirement

import streamweave_lab as sw
from streamweave_lab.errors import MissingExtraError
from streamweave_lab.helpers import installation
from streamweave_lab.helpers.extras import MODULES, if_installed, needing, too_old
from tests.extras.alone import own_requirements

Install = Callable[..., None]
DECLARED = (
    "tiny-client[fast]<99,>=15.0.0; (python_version > '3') and extra == 'web'",
    "tiny-other>=2; extra == 'web'",
    "tiny-unbounded; extra == 'web'",
    "tiny-client>=50; extra == 'ops'",
)


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Install]:
    """Make our metadata say DECLARED, and return a function that installs a package."""

    def install(name: str, version: str | None, code: str = "", requires: tuple[str, ...] = ()) -> None:
        (tmp_path / f"{name}.py").write_text(code)
        if version is not None:
            (folder := tmp_path / f"{name}-1.dist-info").mkdir()
            lines = [f"Name: {name}", f"Version: {version}", *(f"Requires-Dist: {each}" for each in requires)]
            (folder / "METADATA").write_text("\n".join(lines))

    install("tiny_ours", "1", requires=DECLARED)
    monkeypatch.setattr(installation, "PACKAGE", "tiny_ours")
    monkeypatch.setitem(MODULES, "web", ("tiny_client", "tiny_other", "tiny_unbounded"))
    monkeypatch.syspath_prepend(tmp_path)
    installation.upgrade_needed.cache_clear()
    yield install
    installation.upgrade_needed.cache_clear()
    for module in MODULES["web"]:
        sys.modules.pop(module, None)


def use(*modules: str, only: tuple[str, ...] = ()) -> None:
    with needing("WebSocket", "web", *only):
        for module in modules:
            import_module(module)


def command_in(error: pytest.ExceptionInfo[MissingExtraError]) -> list[str]:
    return shlex.split(str(error.value).partition(": ")[2])


@pytest.mark.parametrize("version", ["14.2", "9.0", "14.99.1+debian1", "14.2rc1", "0.9"])
def test_an_old_package_is_named_with_the_command_that_upgrades_only_it(install: Install, version: str):
    install("tiny_client", version)
    install("tiny_other", "2.0")
    with pytest.raises(MissingExtraError) as error:
        use("tiny_client", "tiny_other")
    assert str(error.value).startswith(f"WebSocket needs tiny-client 15.0.0 or newer, not {version}; ")
    assert command_in(error) == shlex.split(installation.install_command("tiny-client[fast]<99,>=15.0.0"))


def test_one_command_upgrades_all_old_packages(install: Install):
    install("tiny_client", "14.0")
    install("tiny_other", "1.9")
    with pytest.raises(MissingExtraError) as error:
        use("tiny_client", "tiny_other")
    assert command_in(error)[-2:] == ["tiny-client[fast]<99,>=15.0.0", "tiny-other>=2"]


@pytest.mark.parametrize(
    "version",
    [
        "15.0.0",
        "15.0",
        "15.0rc1",
        "15.0.dev3+g12ab",
        "15.0+cpu",
        "100.0",
        "1!1.0",
        "0+unknown",
        "0.0.0",
        "0.1.dev7",
        "",
    ],
)
def test_a_version_that_is_not_certainly_older_passes(install: Install, version: str):
    install("tiny_client", version)
    assert too_old("web", ["tiny_client"]) == ""


@pytest.mark.parametrize(("version", "floor"), [("0.9", "0.9.1"), ("3.1", "3.1.0.1"), ("3.1.9", "3.1.18")])
def test_the_last_number_of_a_floor_counts(version: str, floor: str):
    assert installation._is_below(version, floor)


def test_a_package_passes_if_its_metadata_or_its_floor_is_missing(install: Install, tmp_path: Path):
    install("tiny_client", None)
    install("tiny_other", None)
    (tmp_path / "tiny_other-1.dist-info").mkdir()
    install("tiny_unbounded", "0.2")
    assert too_old("web", MODULES["web"]) == ""


def test_every_package_passes_if_our_metadata_is_missing(install: Install, monkeypatch: pytest.MonkeyPatch):
    install("tiny_client", "1.0")
    monkeypatch.setattr(installation, "PACKAGE", "not_installed")
    assert too_old("web", ["tiny_client"]) == ""


@pytest.mark.parametrize("code", ["from os import new_name", "import os.new_part", "int.new_name", "len(new=1)"])
def test_an_import_that_fails_is_blamed_on_the_old_version(install: Install, code: str):
    install("tiny_client", "14.0", code)
    with pytest.raises(MissingExtraError, match=r"not 14\.0") as error:
        use("tiny_client")
    assert error.value.__cause__ is not None


def test_an_old_package_that_the_feature_does_not_use_is_no_obstacle(install: Install):
    install("tiny_client", "14.0")
    install("tiny_other", "2.0")
    use("tiny_other")
    import_module("tiny_client")
    use("tiny_other", only=("tiny_other",))
    with pytest.raises(MissingExtraError):
        use("tiny_other")


def test_an_upgrade_counts_only_after_a_restart_because_the_old_module_stays(install: Install, tmp_path: Path):
    install("tiny_client", "14.0")
    with pytest.raises(MissingExtraError):
        use("tiny_client")
    (tmp_path / "tiny_client-1.dist-info/METADATA").write_text("Name: tiny_client\nVersion: 15.0")
    with pytest.raises(MissingExtraError, match="restart Python"):
        use("tiny_client")


def test_a_view_goes_on_in_silence_without_a_package_and_with_a_warning_if_it_is_old(install: Install):
    install("tiny_client", "14.0")
    with warnings.catch_warnings(record=True, action="always") as warned:
        for module in ("tiny_other", "tiny_client"):
            with if_installed():
                use(module)
    assert ["not 14.0" in str(each.message) for each in warned] == [True]
    with warnings.catch_warnings(action="error"), if_installed():
        use("tiny_client")


@pytest.fixture
def all_ancient(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Take the floors from pyproject.toml as it is now, and let every package have the version 0.0.1."""
    monkeypatch.setattr(installation, "_requirements", lambda extra: map(str, own_requirements(extra)))
    monkeypatch.setattr(installation, "_version_of", lambda _: "0.0.1")
    installation.upgrade_needed.cache_clear()
    yield
    installation.upgrade_needed.cache_clear()


@pytest.mark.usefixtures("all_ancient")
@pytest.mark.parametrize("extra", sorted(MODULES.keys() - {"lessons"}))
def test_each_floor_of_an_extra_is_checked_unless_older_versions_work(extra: str):
    command = shlex.split(too_old(extra, MODULES[extra]).partition(": ")[2])
    checked = {Requirement(word).name for word in command if ">=" in word}
    assert checked == {each.name for each in own_requirements(extra)} - {
        "streamweave_lab",
        "ipykernel",
        "orjson",
        "psycopg",
    }


@pytest.mark.usefixtures("all_ancient")
def test_a_source_and_a_table_name_only_the_package_that_they_use():
    import_module("websockets")
    with pytest.raises(MissingExtraError, match=r"HTTP needs httpx \S+ or newer, not 0.0.1; "):
        sw.connectors.HTTP("api", "http://127.0.0.1")
    run = sw.Graph("g", sw.Replay("n", [1]) >> sw.Collect("all")).run_to_end()
    with pytest.raises(MissingExtraError, match=r"to_pandas\(\) needs pandas \S+ or newer, not 0.0.1; "):
        run["all"].to_pandas()
    with pytest.warns(RuntimeWarning, match="the live table needs anywidget"):
        assert repr(run["all"].table()).startswith("<table of")


def test_the_error_can_come_from_a_worker_process():
    error = MissingExtraError("WebSocket", "web", "websockets 15.0 or newer")
    assert str(pickle.loads(pickle.dumps(error))) == str(error)
