"""Programs written against an earlier version find every Python name, attribute and argument they use."""

import pytest

import streamweave_lab as sw
from tests.promises.comparing import broken, uncallable
from tests.promises.names import Described, completed, describe
from tests.promises.stored import NEWEST, read, versions_with
from tests.promises.write_widgets import describe_widgets

PROMISED = completed(read("names"))
# These defaults misread many files, so they are detected now. tests/connectors checks that clean files read as before.
for reader in ("CSV", "JSONLines", "Lines"):
    promised = PROMISED["classes"][reader]
    promised["takes"] = promised["takes"].replace("='utf-8'", "=None").replace("delimiter=','", "delimiter=None")


def a_run() -> sw.LocalRun:
    return sw.Graph("small", sw.Replay("numbers", [1]) >> sw.Collect("all")).run_to_end()


def missing(now: Described, promised: Described = PROMISED) -> list[str]:
    """Return what the description `now` lacks, except attributes that a run finds although no class declares them."""
    return broken(promised, now, {"LocalRun": a_run()})


@pytest.fixture(scope="module")
def today() -> Described:
    return describe()


@pytest.mark.parametrize("version", versions_with("names.json"))
def test_every_name_that_was_promised_is_there_and_is_called_as_before(today: Described, version: str):
    promised = PROMISED if version == "e9cfeba" else completed(read("names", version))
    if version == "769be4a":  # the **options of its ClusterRun were only ever the keywords of a LocalRun
        classes = promised["classes"]
        classes["ClusterRun"]["has"] |= {name: classes["LocalRun"]["has"][name] for name in ("serve", "export")}
    assert "\n".join(missing(today, promised)) == ""


@pytest.mark.parametrize("version", versions_with("widgets.json"))
def test_every_widget_that_was_promised_is_there_with_its_traits(version: str):
    promised = completed(read("widgets", version))
    assert {"ready", "reasons"} <= promised["classes"]["Readiness"]["has"].keys()
    assert "\n".join(broken(promised, describe_widgets())) == ""


def test_the_description_is_of_what_programs_reach():
    assert {"sw.Graph", "sw.runs", "sw.connectors.CSV", "sw.errors.GraphError", "sw.testing.drills.KINDS"} <= {
        *PROMISED["names"]
    }
    assert PROMISED["classes"]["Graph"]["has"]["start"]["gives"] == ["LocalRun"]
    assert "items_in" in PROMISED["classes"]["NodeStatus"]["has"], "reached by sw.Graph.start().status().nodes only"
    assert "problems" in PROMISED["classes"]["ConfigError"]["has"], "set in __init__"
    assert PROMISED["classes"]["Source"]["has"]["poll"]["takes"] == "(self, limit)"


def test_a_new_list_does_not_lead_into_the_core_of_the_engine():
    without_core = describe(with_core=False)
    assert without_core["classes"]["Fault"]["has"]["runner"] == {"gives": []}
    assert without_core["classes"].keys().isdisjoint({"NodeRunner", "Channel", "Reopening"})
    assert missing(without_core, completed(read("names", NEWEST))) == []


def test_a_method_that_is_gone_is_reported_by_its_public_path(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.delattr(sw.Graph, "svg")
    assert missing(describe()) == ["Graph.svg is gone"]


def test_a_renamed_argument_is_reported_at_each_class_that_takes_it(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(sw.Source, "poll", lambda self, most: [])
    assert "Source.poll(self, limit): it has no argument limit any more" in missing(describe())


def test_another_default_of_a_hook_attribute_is_reported(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(sw.Source, "pauses", True)
    assert "Source.pauses was False, and is True" in missing(describe())


def test_an_error_that_is_caught_by_another_name_no_more_is_reported():
    now = describe()
    now["classes"]["MissingExtraError"]["is"].remove("builtins.ImportError")
    assert missing(now) == ["MissingExtraError is no builtins.ImportError any more"]


def test_a_name_that_is_gone_from_a_module_is_reported():
    now = describe()
    del now["names"]["sw.connectors.CSV"]
    assert missing(now) == ["sw.connectors.CSV is gone"]


def test_a_class_that_programs_cannot_name_may_be_called_anew():
    now = describe()
    stepped = now["classes"].pop("Stepped")
    now["classes"]["StepReport"] = stepped
    for kind in now["classes"].values():
        for each in kind["has"].values():
            each["gives"] = ["StepReport" if name == "Stepped" else name for name in each.get("gives", [])]
    assert missing(now) == []
    del stepped["has"]["items"]
    assert missing(now) == ["Stepped.items is gone"]


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("(a, b=1)", "(a, b=1, c=2, **more)", ""),
        ("(a, *, b=1)", "(a, b=1)", ""),
        ("(a, b)", "(a, b=3)", ""),
        ("(a, b=1)", "(a, *args, b=1)", ""),
        ("(a, b=1)", "(b=1, a=2)", "a was its argument number 1, and is not; b was its argument number 2, and is not"),
        ("(a, b=1)", "(a, b=2)", "without b that was 1, and is 2"),
        ("(a, b=1)", "(a, b)", "without b that was 1, and is needed"),
        ("(a, b=...)", "(a, b=None)", ""),
        ("(a)", "(a, b)", "it needs a new argument, b"),
        ("(a, *, b=1)", "(a)", "it has no argument b any more"),
        ("(*paths)", "(path)", "it took any number of *paths, and does not; it needs a new argument, path"),
        ("(a)", "(a, /)", "it has no argument a any more"),
    ],
)
def test_a_call_is_compared_as_those_who_call_see_it(old: str, new: str, why: str):
    assert "; ".join(uncallable(old, new)) == why
