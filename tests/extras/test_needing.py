"""A missing extra is named; an extra that is installed and broken is shown as it is."""

from importlib import import_module
from pathlib import Path

import pytest
from packaging.utils import canonicalize_name

from streamweave_lab.errors import MissingExtraError
from streamweave_lab.helpers.extras import MODULES, needing
from tests.extras.alone import PROJECT, brought_modules, own_requirements
from tests.messages import wording
from tests.sketches import needs_sketches


def test_a_missing_package_of_the_extra_is_named_with_the_remedy(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setitem(MODULES, "ops", ("no_such_server",))
    with (
        pytest.raises(MissingExtraError, match=wording("serve() needs the extra ops")) as error,
        needing("run.serve()", "ops"),
    ):
        import_module("no_such_server")
    assert isinstance(error.value.__cause__, ModuleNotFoundError)


def test_a_package_that_is_there_and_lacks_a_part_is_told_as_it_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    (tmp_path / "old_server").mkdir()
    (tmp_path / "old_server" / "__init__.py").write_text("")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(MODULES, "ops", ("old_server",))
    with pytest.raises(ModuleNotFoundError, match=r"old_server\.routes") as error, needing("run.serve()", "ops"):
        import_module("old_server.routes")
    assert not isinstance(error.value, MissingExtraError)
    with pytest.raises(ImportError, match="cannot import name") as other, needing("run.serve()", "ops"):
        exec("from old_server import Server")
    assert not isinstance(other.value, MissingExtraError)


def test_a_module_of_nobody_is_no_missing_extra():
    with pytest.raises(ModuleNotFoundError) as error, needing("run.serve()", "ops"):
        import_module("no_such_module")
    assert not isinstance(error.value, MissingExtraError)


def test_a_part_of_a_shared_namespace_may_be_missing(monkeypatch: pytest.MonkeyPatch):
    with pytest.raises(MissingExtraError), needing("run.export()", "otel"):
        raise ModuleNotFoundError("No module named 'opentelemetry.sdk'", name="opentelemetry.sdk")


@pytest.mark.parametrize(
    "extra", [*sorted(MODULES.keys() - {"sketches"}), pytest.param("sketches", marks=needs_sketches)]
)
def test_the_modules_of_an_extra_are_those_of_what_it_installs(extra: str):
    """Compared with the metadata of the installed packages."""
    for_this_python = [each for each in own_requirements(extra) if each.marker is None or each.marker.evaluate()]
    asked = {canonicalize_name(each.name) for each in for_this_python} - {"streamweave-lab"}
    found = brought_modules()
    tops = [module.partition(".")[0] for module in MODULES[extra]]
    brought = {canonicalize_name(name) for top in tops for name in found.get(top, ())}
    assert asked <= brought


@pytest.mark.parametrize(
    ("python", "without_wheel"), [("3.14", {"datasketches"}), ("3.15", {"datasketches", "orjson"})]
)
def test_lab_asks_for_nothing_that_a_new_python_would_have_to_compile(python: str, without_wheel: set[str]):
    asked = [each for extra in ("lab", "console") for each in own_requirements(extra) if each.name in without_wheel]
    assert [each for each in asked if each.marker is None or each.marker.evaluate({"python_version": python})] == []


def test_every_extra_for_users_is_known():
    assert MODULES.keys() == PROJECT["optional-dependencies"].keys() - {"bench", "docs", "lint", "test"}
