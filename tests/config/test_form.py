"""A configuration as a form, and what is entered in it."""

import asyncio
import pickle
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Annotated, Any, Literal

import pytest
from pydantic import AfterValidator, BaseModel, Field, PositiveInt, SecretStr, create_model, model_validator

import streamweave_lab as sw
from streamweave_lab.config.form import form_of, problems_by_field, read_entries
from streamweave_lab.errors import ConfigError
from streamweave_lab.http.client import decoding
from streamweave_lab.http.problems import to_jsonable
from streamweave_lab.testing.loop import run_virtual
from tests.jupyter.plant import SECRET, Output, Plant


class Colour(Enum):
    RED = 1
    BLUE = 2


class Retry(BaseModel):
    times: int = 3


@dataclass
class Login:
    key: SecretStr


def one(annotation: Any, value: Any, **limits: Any) -> sw.Config:
    return create_model("One", __base__=sw.Config, x=(annotation, sw.live(value, **limits)))()


@pytest.mark.parametrize(("annotation", "value", "kind"), [
    (int, 2**70 + 1, "integer"), (float, 1e-9, "number"), (float, 100.0, "number"), (bool, True, "boolean"),
    (str, " null ", "text"), (str, "a\nb", "json"), (str | None, None, "text"), (Path, Path("a/b"), "text"),
    (timedelta, timedelta(seconds=5), "text"), (Decimal, Decimal("0.10"), "json"), (int | str, "1", "json"),
    (Colour | None, Colour.BLUE, "choice"), (Literal["1", 1], "1", "choice"), (list[str], ["a, b", "1"], "texts"),
    (list[str], [], "texts"), (list[str], ["", "a"], "json"), (tuple[float, ...], (1, 2.5), "numbers"),
    (frozenset[int], {2, 1}, "numbers"), (tuple[int, str], (1, "a"), "json"), (list[Retry], [Retry()], "json"),
    (Retry | None, None, "json"), (Retry | None, Retry(), "integer"), (Any, {"a": None}, "json"),
])  # fmt: skip
def test_a_value_comes_back_from_the_form_as_it_was(annotation, value, kind):
    config = one(annotation, value)
    form = form_of(config)
    (setting,) = form.settings
    assert setting.kind == kind
    assert config.changed(**read_entries(form, {setting.name: setting.value})) == config


@pytest.mark.parametrize("kind", [PositiveInt, PositiveInt | None, Annotated[int, AfterValidator(abs), Field(gt=0)]])
def test_limits_are_found_however_they_are_declared(kind):
    assert form_of(one(kind, 1, le=9)).settings[0].limits == {"gt": 0, "le": 9}


@pytest.mark.parametrize(("annotation", "value"), [
    (SecretStr, SECRET), (list[SecretStr], [SECRET]), (Output, Output()), (list[Output], [Output()]),
    (Output | None, None), (Login, Login(SecretStr(SECRET))), (Any, SecretStr(SECRET)),
])  # fmt: skip
def test_a_secret_is_neither_shown_nor_edited(annotation, value):
    config = one(annotation, value)
    assert SECRET not in repr((form_of(config), config.public()))
    assert "secret" in form_of(config).settings[-1].fixed


def test_a_field_that_cannot_change_says_why():
    class Logged(sw.Config):
        log: sw.LogSettings = sw.LogSettings()
        size: int = 1
        rule: Callable[[int], int] = sw.live(abs)

    why = {each.name: each.fixed for each in form_of(Logged.load(environ={"STREAMWEAVE_LOG": "info"})).settings}
    assert "overrides" in why["log.level"]
    assert "sw.live" in why["size"]
    assert "run.configure" in why["rule"]


def test_each_wrong_entry_is_named_at_its_field():
    form = form_of(Plant())
    with pytest.raises(ConfigError) as caught:
        read_entries(form, {"weights": "{a", "lines": "3", "output.key": SECRET, "limt": "1"})
    assert list(problems_by_field(form, caught.value._with_fields)) == ["weights", "lines", "output.key", ""]
    assert SECRET not in str(caught.value)


class Limits(sw.Config):
    limit: int = sw.live(5, ge=0)
    sizes: tuple[int, ...] = sw.live((1,))
    lines: int = 1
    key: SecretStr = SecretStr(SECRET)

    @model_validator(mode="after")
    def check(self):
        if not self.sizes:
            raise ValueError("limit: needs sizes")
        return self


@pytest.mark.parametrize(("changes", "field"), [({"sizes": ()}, ""), ({"limit": -1, "key": "limit"}, "limit")])
def test_the_words_of_a_problem_do_not_decide_its_place(changes, field):
    report = refusal_of(changes)
    assert list(problems_by_field(form_of(Limits()), report.refused, report.refused_fields)) == [field]


def refusal_of(changes):
    async def main():
        rows = sw.Replay("rows", [{"at": 0}, {"at": 1000}], time="at", speed=1)
        valid = sw.Filter("valid", sw.col("at") > 1 / sw.setting("limit", 5, le=9))
        run = sw.Graph("shop", rows >> valid >> sw.Count("out")).start(Limits())
        await asyncio.sleep(1)
        report = await run.configure(changes)
        await run.stop()
        return report

    return run_virtual(main())


@pytest.mark.parametrize(
    ("name", "value", "field"),
    [
        ("limit", -1, "limit"),
        ("limit", 0, "limit"),
        ("limit", 10, "limit"),
        ("sizes", ["x"], "sizes.0"),
        ("lines", 2, "lines"),
        ("tune.rows.lag", -1, "tune.rows.lag"),
        ("tune.out.lag", 1, "tune.out.lag"),
    ],
)
def test_a_refusal_names_its_field_also_over_http_and_from_an_older_release(name, value, field):
    report = refusal_of({name: value})
    assert [*map(type, report.refused)] == [str]
    answer = to_jsonable(report)
    assert decoding.report("configure", answer).refused_fields == (field,)
    del answer["refused_fields"]
    assert decoding.report("configure", answer).refused_fields == (field,)


def test_a_problem_keeps_its_field_in_a_pickle():
    form = form_of(Limits())
    with pytest.raises(ConfigError) as caught:
        read_entries(form, {"lines": "3"})
    assert [*map(type, caught.value.problems)] == [str]
    assert list(problems_by_field(form, pickle.loads(pickle.dumps(caught.value._with_fields)))) == ["lines"]
