"""A class may change between a checkpoint and the run that continues from it."""

import enum
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import pytest
from pydantic import BaseModel, PrivateAttr

from streamweave_lab.errors import StateError
from streamweave_lab.state.codec.codec import decode, encode
from tests.messages import mentions, wording
from tests.state import things


@dataclass
class MoreReading:
    sensor: str
    value: Any
    seen: int = field(default=0, init=False)
    unit: str = "C"
    notes: list[str] = field(default_factory=list)


@dataclass
class LessReading:
    sensor: str


@dataclass
class StrictReading:
    sensor: str
    value: Any
    seen: int
    unit: str


class MorePlace(NamedTuple):
    city: str = "?"
    code: str = "?"
    seen: Any = None


class LessPlace(NamedTuple):
    code: str


class StrictPlace(NamedTuple):
    code: str
    seen: Any
    city: str


class Colour(enum.Enum):
    RED = "another value"


class Right(enum.Flag):
    READ = 1


class MoreModel(BaseModel):
    name: str
    values: Any = None
    unit: str = "C"
    _seen: int = PrivateAttr(default=3)


class LessModel(BaseModel):
    pass


class StrictModel(BaseModel):
    name: str
    values: Any
    unit: str


@pytest.fixture
def now(monkeypatch: pytest.MonkeyPatch) -> Callable[[str, type, Any], Any]:
    """Return a function that encodes a value, replaces its class in `things`, and decodes the value."""

    def back(name: str, cls: type, value: Any) -> Any:
        data = encode(value)
        monkeypatch.setattr(things, name, cls)
        return decode(data)

    return back


Now = Callable[[str, type, Any], Any]


def test_new_fields_get_their_defaults(now: Now) -> None:
    back = now("Reading", MoreReading, things.Reading("a", 1))
    assert vars(back) == {"sensor": "a", "value": 1, "seen": 1, "unit": "C", "notes": []}
    assert now("Place", MorePlace, things.Place("JFK", 2)) == MorePlace("?", "JFK", 2)
    model = now("Model", MoreModel, things.Model(name="a"))
    assert (model, model._seen, model.model_fields_set) == (MoreModel(name="a"), 3, {"name"})


@pytest.mark.parametrize(("name", "cls", "value", "words"), [
    ("Reading", LessReading, things.Reading("a", 1), wording("LessReading lost its field value")),
    ("Reading", StrictReading, things.Reading("a", 1), wording("StrictReading has a new field")),
    ("Reading", things.Plain, things.Reading("a", 1), wording("Reading is not a dataclass now")),
    ("Place", LessPlace, things.Place("a"), wording("LessPlace lost its field seen")),
    ("Place", StrictPlace, things.Place("a"), wording("StrictPlace has a new field")),
    ("Model", LessModel, things.Model(name="a"), wording("LessModel lost its field name")),
    ("Model", StrictModel, things.Model(name="a"), wording("StrictModel has a new field")),
    ("Colour", Colour, things.Colour.BLUE, wording("Colour lost its member BLUE")),
    ("Right", Right, things.Right.READ | things.Right.WRITE, wording("Right has changed")),
])  # fmt: skip
def test_an_incompatible_class_is_named_with_a_remedy(now: Now, name: str, cls: type, value: Any, words: str) -> None:
    with pytest.raises(StateError) as refusal:
        now(name, cls, [value])
    assert mentions(str(refusal.value), words)
    assert "migrate it" in str(refusal.value)


def test_a_member_of_an_enum_is_found_by_its_name(now: Now) -> None:
    assert now("Colour", Colour, things.Colour.RED) is Colour.RED


def test_an_object_without_a_value_for_a_required_field_is_refused() -> None:
    bare, slotted = object.__new__(things.Reading), object.__new__(things.Fixed)
    bare.sensor = "a"
    object.__setattr__(slotted, "parts", (1,))
    with pytest.raises(StateError, match=wording("a new field value")):
        decode(encode(bare))
    with pytest.raises(StateError, match=wording("a new field name")):
        decode(encode(slotted))


def test_objects_of_one_class_may_have_different_attributes() -> None:
    first, second = things.Reading("a", 1), things.Reading("b", 2)
    second.more = [3]  # type: ignore[attr-defined]
    back = decode(encode([first, second, first]))
    assert [vars(one) for one in back] == [vars(first), vars(second), vars(first)]
