"""State refers to classes of this package by names that stay the same when code moves."""

from __future__ import annotations

import pickle
import sys
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from pkgutil import resolve_name
from types import ModuleType

import pytest

import streamweave_lab as sw
from streamweave_lab.config.diff import Change
from streamweave_lab.connectors import Weather
from streamweave_lab.engine.core.snapshots.marks.made_with import marks_of
from streamweave_lab.state import class_names
from streamweave_lab.state.class_names import FIRST_NAMES, first_name, today_name
from streamweave_lab.state.codec.codec import decode, decode_pickled, encode, encode_pickled
from streamweave_lab.state.moved_modules import MOVED_MODULES
from tests.promises.stored_names import stored_names

PUBLIC = ("streamweave_lab:", "streamweave_lab.errors:", "streamweave_lab.examples.")
WEATHER = Weather("JFK", 0.0, *[None] * (len(Weather._fields) - 2))


@pytest.fixture
def moved(monkeypatch: pytest.MonkeyPatch) -> str:
    """Move the class `Weather` to another module, as a later version may; returns the module that it was in."""
    before = Weather.__module__
    elsewhere = ModuleType("streamweave_lab.elsewhere")
    elsewhere.Weather = Weather  # type: ignore[attr-defined]
    monkeypatch.setitem(sys.modules, elsewhere.__name__, elsewhere)
    monkeypatch.delattr(f"{before}.Weather")
    monkeypatch.setattr(sw.connectors, "Weather", Weather, raising=False)
    monkeypatch.setattr(Weather, "__module__", elsewhere.__name__)
    first = ":".join(first_name(before, "Weather"))
    monkeypatch.setitem(class_names._TODAY, first, "streamweave_lab.elsewhere:Weather")
    monkeypatch.setitem(class_names._FIRST, "streamweave_lab.elsewhere:Weather", first)
    return before


def test_every_class_and_function_that_programs_reach_has_a_lasting_name() -> None:
    today = {*FIRST_NAMES.values()}
    missing = [name for name in stored_names() if name not in today and not name.startswith(PUBLIC)]
    assert missing == [], "add them to FIRST_NAMES in state/class_names.py"


def test_a_first_name_leads_to_one_class_or_function_and_back() -> None:
    for first in FIRST_NAMES:
        module, name = f"streamweave_lab.{first}".split(":")
        today = today_name(module, name)
        found = resolve_name(":".join(today))
        assert (found.__module__, found.__qualname__) == today, first
        assert first_name(*today) == (module, name), first
        if _is_there(module):
            assert getattr(import_module(module), name, found) is found, f"another class has taken the name {first}"


@pytest.mark.parametrize("earlier", MOVED_MODULES)
def test_a_class_that_was_stored_under_an_earlier_module_is_looked_for_in_one_that_exists(earlier: str) -> None:
    module, name = today_name(f"streamweave_lab.{earlier}", "Unlisted")
    assert (module, name) == (MOVED_MODULES[earlier], "Unlisted")
    assert _is_there(module)


def _is_there(module: str) -> bool:
    try:
        return find_spec(module) is not None
    except ModuleNotFoundError:  # what was a package then is one module today
        return False


def test_state_can_be_read_before_and_after_a_class_has_moved(request: pytest.FixtureRequest) -> None:
    today = Weather.__module__
    first, _ = first_name(today, "Weather")
    oldest = pickle.dumps([WEATHER], protocol=2).replace(f"c{today}\n".encode(), f"c{first}\n".encode())
    assert first.encode() in oldest
    before = encode([WEATHER]), oldest, encode_pickled([WEATHER])
    request.getfixturevalue("moved")
    assert encode([WEATHER]) == before[0], "an earlier version reads it too"
    assert decode(before[0]) == [WEATHER]
    assert [type(item) for data in before[1:] for item in decode_pickled(data)] == [Weather, Weather]
    assert encode_pickled([WEATHER]) == before[2]


def test_pickled_state_may_have_functions_and_classes_of_any_package() -> None:
    value = [sw.max, sw.Tumbling, sw.connectors.parse_flight, WEATHER, pickle.Pickler, _is_one_of]
    data = encode_pickled(value)
    assert decode_pickled(data) == value
    assert b"streamweave_lab:max" in data


def test_pickled_state_has_the_first_name_of_a_class_that_programs_do_not_import() -> None:
    data = encode_pickled([Change("speed", 1, 2, live=True)])
    assert b"streamweave_lab.config.plan:Change" in data, "an earlier version reads it too"
    assert decode_pickled(data) == [Change("speed", 1, 2, live=True)]


def test_the_arguments_of_a_node_are_described_by_lasting_names(request: pytest.FixtureRequest) -> None:
    def node() -> sw.Node:
        return sw.Reduce("last", lambda _value, item: item, initial=None, key=partial(_is_one_of, kinds=(Weather, int)))

    before = marks_of(node())
    assert "Weather" in str(before)
    request.getfixturevalue("moved")
    assert marks_of(node()) == before


def _is_one_of(item: object, kinds: tuple[type, ...]) -> bool:
    return isinstance(item, kinds)
