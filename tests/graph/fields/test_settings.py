"""`sw.setting` makes a field, does what the same constant does, and is refused where it would not be heeded."""

import pickle
import subprocess
import sys
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from itertools import count
from zoneinfo import ZoneInfo

import numpy as np
import pandas as pd
import pytest
from pydantic import BaseModel, SecretStr

import streamweave_lab as sw
from streamweave_lab.cluster.messages import pack, unpack
from streamweave_lab.config.form import form_of, read_entries
from streamweave_lab.config.model import NoSettings
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.questions.settings import settings_of
from streamweave_lab.errors import ConfigError, GraphError, RunFailedError
from streamweave_lab.graph.code.read_definition import read_definition
from streamweave_lab.testing import Drive, check_logic
from tests.messages import wording

X = sw.col("x")
ROWS = [{"x": n} for n in range(5)]


def graph_of(*steps, source=None):
    path = source or sw.Replay("rows", ROWS)
    for step in steps:
        path = path >> step
    return sw.Graph("g", path >> sw.Collect("out"))


def above(least):
    return graph_of(sw.Filter("valid", least < X))


def kept(graph, config=None):
    return [row["x"] for row in graph.run_to_end(config)["out"].items]


def class_with(*settings):
    conditions = [sw.Filter(f"f{n}", each == X) for n, each in enumerate(settings)]
    return graph_of(*conditions).config_class


# --- The class that a graph builds ---


def test_values_come_from_the_default_a_file_and_the_environment(tmp_path, monkeypatch):
    graph = above(sw.setting("least", 0))
    (file := tmp_path / "g.toml").write_text("least = 1")
    assert kept(graph) == [1, 2, 3, 4]
    assert kept(graph, file) == [2, 3, 4]
    monkeypatch.setenv("STREAMWEAVE_LEAST", "2.5")
    assert kept(graph) == kept(graph, file) == [3, 4]
    assert kept(graph, graph.config_class(least=3)) == [4]


def test_a_graph_without_settings_has_no_configuration():
    assert above(0).config_class is NoSettings
    assert above(0).run_to_end().config is None


@pytest.mark.parametrize(
    ("default", "given", "value"),
    [(-50, -12.5, -12.5), (-50, 3.0, 3), (-50, "3", 3), (-50, 2**60 + 1, 2**60 + 1), (0.5, 3, 3.0), (np.int8(1), 2, 2)],
)
def test_a_whole_default_takes_fractions_and_stays_whole_while_it_is(default, given, value):
    config = class_with(sw.setting("n", default))().changed(n=given)
    assert repr(config.n) == repr(value)


@pytest.mark.parametrize("given", [True, None, "many", float("nan"), float("inf"), 51, -100.5, [1]])
def test_a_number_takes_nothing_else(given):
    with pytest.raises(ConfigError, match="least"):
        class_with(sw.setting("least", -50, ge=-100, le=50))().changed(least=given)


DEFAULTS = {
    "whole": 1,
    "fraction": 0.1,
    "text": "ä\n",
    "flag": True,
    "price": Decimal("19.990"),
    "day": date(2024, 3, 1),
    "local": datetime(2024, 3, 1, 12),
    "instant": datetime(2024, 3, 1, tzinfo=UTC),
    "zoned": datetime(2024, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin")),
    "noon": time(12),
    "span": timedelta(days=-1, microseconds=1),
}


def class_of_all_types():
    listed = sw.Filter("listed", X.is_in(sw.setting("deep.inner.sensors", ["a", "b"])))
    columns = {name: sw.setting(name, default) for name, default in DEFAULTS.items()}
    return graph_of(sw.Assign("all", **columns), listed).config_class


def test_defaults_keep_their_types_and_equal_declarations_give_one_class():
    config = class_of_all_types()()
    assert {name: repr(getattr(config, name)) for name in DEFAULTS} == {name: repr(v) for name, v in DEFAULTS.items()}
    assert config.deep.inner.sensors == ("a", "b")
    assert type(config) is class_of_all_types()
    assert len({class_with(sw.setting("n", default)) for default in (1, 1.0, True, 2)}) == 4
    assert repr(class_with(sw.setting("a", 1), sw.setting("b", 1))) == "<class Settings: a, b>"


def test_a_configuration_comes_back_equal_from_a_pickle_and_from_its_form():
    config = class_of_all_types()().changed(**{"deep.inner.sensors": ["c"], "tune.tax.concurrency": 3})
    assert unpack(pack(config)) == pickle.loads(pickle.dumps(config)) == config
    assert unpack(pack(type(config))) is type(config)
    form = form_of(config)
    entered = {each.name: each.value for each in form.settings if each.name != "zoned" and "tune" not in each.name}
    assert config.changed(**read_entries(form, entered)) == config


@pytest.mark.long
def test_a_process_that_has_no_graph_reads_a_configuration():
    config = class_of_all_types()().changed(whole=7)
    program = "import pickle, sys; sys.stdout.buffer.write(pickle.dumps(pickle.load(sys.stdin.buffer).changed(flag=0)))"
    answer = subprocess.run([sys.executable, "-c", program], input=pack(config), capture_output=True, check=True)
    assert unpack(answer.stdout) == config.changed(flag=False)


def test_the_form_has_the_limits_and_the_description():
    (least,) = form_of(class_with(sw.setting("least", -50, ge=-100, le=50, description="In °C."))()).settings
    assert (least.kind, least.value, least.description, least.fixed) == ("number", "-50", "In °C.", "")
    assert least.limits == {"ge": -100, "le": 50}


def test_a_name_alone_refers_to_a_declaration_or_must_be_set(monkeypatch):
    assert class_with(sw.setting("n"), sw.setting("n", 2), sw.setting("n", 2))().n == 2
    with pytest.raises(ConfigError, match=wording("a setting without a default must be set")):
        kept(above(sw.setting("least")))
    monkeypatch.setenv("STREAMWEAVE_LEAST", "2")
    assert kept(above(sw.setting("least") + 1)) == [4]
    monkeypatch.setenv("STREAMWEAVE_LEAST", "[1, 3]")
    assert kept(graph_of(sw.Filter("listed", X.is_in(sw.setting("least"))))) == [1, 3]


class Holds(sw.Step):
    def __init__(self, name):
        super().__init__(name)
        self.conditions = [sw.setting("n", 1) < X]

    def on_item(self, item):
        self.emit(self.out, item)


N = sw.setting("n", 1)
MINUTE = sw.Tumbling("1min")
MISTAKES = [
    (wording("a setting with a space in its name"), lambda: sw.setting("least temp", 1)),
    (wording("a setting with a private name"), lambda: sw.setting("a._b", 1)),
    (wording("a setting named like a method"), lambda: sw.setting("load", 1)),
    (wording("a setting named tune"), lambda: sw.setting("tune.a", 1)),
    (wording("a required setting named verify"), lambda: class_with(sw.setting("verify"))),
    (wording("a setting whose default is None"), lambda: sw.setting("n", None)),
    (wording("a setting whose default is NaN"), lambda: sw.setting("n", [float("nan")])),
    (wording("a setting whose default is a dict"), lambda: sw.setting("n", {"a": 1})),
    (wording("a setting with a mixed list"), lambda: sw.setting("n", ["a", 1])),
    (wording("a setting whose default is outside its limits"), lambda: sw.setting("n", 0, gt=0)),
    (wording("a setting of text with limits"), lambda: sw.setting("n", "a", le=1)),
    (wording("a setting with a limit that is text"), lambda: sw.setting("n", 1, le="2")),
    (wording("a setting that is declared in two ways"), lambda: class_with(N, sw.setting("n", 1.0))),
    (wording("a setting that is a section too"), lambda: class_with(N, sw.setting("n.m", 1))),
    (wording("a setting with a list for one value"), lambda: above(sw.setting("n", [1]))),
    (wording("a setting with one value for a list"), lambda: graph_of(sw.Filter("f", X.is_in(N)))),
    (wording("a setting inside the list of is_in"), lambda: X.is_in([N, 2])),
    (wording("a setting whose default cannot be calculated with"), lambda: above(1 / (N - 1))),
    (wording("a setting in a key"), lambda: sw.Window("w", sw.count(), MINUTE, key=X // N)),
    (wording("a setting in an event time"), lambda: graph_of(source=sw.Replay("rows", ROWS, time=X + N))),
    (wording("a setting in a ranking"), lambda: sw.TopK("top", 3, X * N)),
    (wording("a setting in what max_by picks"), lambda: sw.max_by("x", pick=X * N)),
    (wording("a setting beside a function in first"), lambda: sw.first(X * N, by=len)),
    (wording("a setting in sessions that keep items"), lambda: sw.Window("w", sw.first(X * N), sw.Session("5s"))),
    (wording("a setting in a node of the user's"), lambda: graph_of(Holds("own"))),
    (wording("a setting as the function of a pane"), lambda: graph_of(sw.Window("w", sw.fold(0, X * N), MINUTE))),
    (wording("a setting in an expression that is called by hand"), lambda: (X > N)({"x": 1})),
    (wording("a setting in a function of the user's"), lambda: bool(N < 5)),
    (wording("a setting in a variable of a function"), lambda: graph_of(sw.Assign("a", y=N, z=lambda row: 2 * N))),
]


@pytest.mark.parametrize(("message", "mistake"), MISTAKES, ids=count())
def test_a_mistake_is_refused_with_its_remedy(message, mistake):
    with pytest.raises(GraphError, match=message):
        mistake()


def test_a_setting_that_a_function_declares_for_an_item_fails_the_run():
    with pytest.raises(RunFailedError, match=wording("a setting in a function of the user's")):
        graph_of(sw.Map("times", lambda row: row["x"] * sw.setting("n", 1))).run_to_end()


# --- As a constant ---

TABLE = pd.DataFrame(
    {
        "x": np.arange(600) % 7,
        "single": np.float32([0.1, 0.2, np.nan] * 200),
        "price": [Decimal("19.99"), Decimal("5.00")] * 300,
        "at": pd.date_range("2024-02-29 23:00", periods=600, freq="min", tz="Europe/Berlin"),
        "digits": ["9", "10"] * 300,
    }
)
AS_CONSTANT = {
    "whole numbers stay whole": (3, lambda c: X * c + c // 2),
    "a float32": (0.1, lambda c: sw.col("single") == c),
    "on the left": (0.1, lambda c: c >= sw.col("single")),
    "calculated first": (-0.1, lambda c: sw.col("single") == -c),
    "a decimal": (19.99, lambda c: (sw.col("price") == c) & (sw.col("price") - c == 0)),
    "text for a number": ("3", lambda c: c > X),
    "text for a time": ("2024-03-01", lambda c: sw.col("at") >= c),
    "a date": (date(2024, 3, 1), lambda c: c <= sw.col("at")),
    "misordered text": ("9", lambda c: sw.col("digits") > c),
    "a filling": (0.5, lambda c: sw.col("single").fill_null(c)),
    "bits": (4, lambda c: X & c),
    "a switch": (False, lambda c: (X > 2) | c),
    "a list": ([1, 2.0], X.is_in),
    "an empty list": ([], X.is_in),
    "a division by zero": (0, lambda c: X / c),
    "alone": ("EUR", lambda c: c),
}


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("case", AS_CONSTANT)
@pytest.mark.parametrize("items", [TABLE, TABLE.head(70).to_dict("records")], ids=["columns", "rows"])
def test_a_setting_does_what_its_value_does_as_a_constant(case, items):
    def outcome(constant):
        assign = sw.Assign("assign", y=expression(constant))
        paths = sw.Replay("rows", items) >> assign >> sw.Collect("out"), assign.error >> sw.Count("failed")
        run = sw.Graph("g", *paths).run_to_end()
        status = run.status()
        warnings = [each.event for each in status.events if each.level == "warning"]
        values = [repr(row["y"]) for row in run["out"].items]
        return values, run["failed"].count, warnings, status.node("assign").on_columns

    value, expression = AS_CONSTANT[case]
    assert outcome(sw.setting("c", value)) == outcome(value)


def test_a_node_shows_its_setting_by_name_and_its_code_does_not_depend_on_the_default():
    def valid(default):
        return sw.Filter("valid", (-sw.setting("least", default) < X) & X.is_in(sw.setting("xs", [default])))

    shown = settings_of(valid(1), ["least", "other", "xs"], Secrets(), redacts=False)
    assert shown.arguments == {"f": "(col('x') > (-setting('least'))) & col('x').is_in(setting('xs'))"}
    assert shown.fields == ("least", "xs")
    nodes = valid(1), valid(2), Drive(valid(3)).node
    assert len({read_definition(node).digest(()) for node in nodes}) == 1


def test_the_tools_for_tests_give_a_node_its_settings():
    valid = sw.Filter("valid", sw.setting("least", 2) < X)
    config = graph_of(valid).config_class(least=3)
    assert Drive(valid).batch(ROWS).configure(config).batch(ROWS).out["out"] == [*ROWS[3:], ROWS[4]]
    required = sw.Reduce("total", sw.sum(X * sw.setting("least")))
    assert check_logic(required, ROWS, config=config, rounds=3).out["out"][-1] == {"value": 30}
    with pytest.raises(ConfigError, match=wording("a setting has no value in a check")):
        check_logic(required, ROWS)


# --- A class of the user's own ---


class Limits(BaseModel):
    least: float | None = sw.live(1)


class Plant(sw.Config):
    limits: Limits = Limits()
    most: int = 3
    key: SecretStr = SecretStr("hunter2")
    table: dict[str, str] = sw.live({"password": "hunter2"})


def test_settings_name_the_fields_of_the_users_class_beside_functions_that_take_it(tmp_path):
    below = sw.Filter("below", lambda row, config: row["x"] <= config.most, config=Plant)
    graph = graph_of(sw.Filter("valid", sw.setting("limits.least", 0) < X), below)
    assert kept(graph, Plant()) == [2, 3]
    (file := tmp_path / "g.toml").write_text("most = 2\n[limits]\nleast = -1")
    assert kept(graph, file) == [0, 1, 2]
    with pytest.raises(ConfigError, match=wording("a graph with settings needs the class of its nodes")):
        graph.run_to_end()


UNFIT = [
    (wording("a setting that the class lacks"), sw.setting("least", 0), Plant()),
    (wording("a setting that names a section"), sw.setting("limits"), Plant()),
    (wording("a setting that names a secret"), sw.setting("key"), Plant()),
    (wording("a setting that names a dict"), sw.setting("table"), Plant()),
    (wording("a setting whose value is None"), sw.setting("limits.least"), Plant(limits=Limits(least=None))),
    (wording("a setting whose value is outside its limits"), sw.setting("most", le=2), Plant()),
]


@pytest.mark.parametrize(("message", "setting", "config"), UNFIT, ids=count())
def test_a_field_that_cannot_serve_refuses_the_start(message, setting, config):
    with pytest.raises(ConfigError, match=message) as refused:
        above(setting).run_to_end(config)
    assert "hunter2" not in str(refused.value)
