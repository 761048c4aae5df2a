"""Every exception is stored, comes back with its type and text, and carries no secret that its text does not have."""

import copy
import pickle
import sys
import traceback
from dataclasses import dataclass
from types import ModuleType

import msgspec
import pytest

from streamweave_lab.helpers.showing import show
from streamweave_lab.state.codec.codec import decode, decode_pickled, encode, encode_pickled
from streamweave_lab.state.codec.values import ValueWriter
from tests.state.real_errors import NAMES, SECRET, real_error, text_of

each_error = pytest.mark.parametrize("name", NAMES)


def stored(name):
    return decode(encode(real_error(name)))


@each_error
@pytest.mark.parametrize(("write", "read"), [(encode, decode), (encode_pickled, decode_pickled)])
def test_an_error_keeps_its_class_and_text_and_no_secret_however_often_it_is_stored(name, write, read):
    error = back = real_error(name)
    written = set()
    for _ in range(3):
        data = write([back])
        (back,) = read(data)
        written.add(data)
        assert text_of(back) == text_of(error)
        assert isinstance(back, type(error).__base__ if name == "final" else type(error))
        assert SECRET.encode() not in data
        assert len(data) < 100_000
    assert len(written) == 1
    assert traceback.format_exception(back)
    assert repr(back)


@each_error
def test_an_error_is_shown_without_a_secret_that_its_text_does_not_have(name):
    assert SECRET not in show([real_error(name)], 100_000)


@pytest.mark.parametrize("name", ["aiohttp status", "pydantic", "yaml scanner", "final", "local"])
def test_an_error_of_a_stand_in_can_be_copied_and_pickled(name):
    back = stored(name)
    assert text_of(copy.deepcopy(back)) == text_of(back)
    if name != "local":  # it has its own class, which pickle refuses
        assert text_of(pickle.loads(pickle.dumps(back))) == text_of(back)


def test_plain_attributes_stay_and_a_note_names_the_others():
    assert (stored("aiohttp status").status, stored("urllib status").code, stored("huge").line) == (403, 403, 3)
    assert (stored("os with a path").errno, stored("json").pos) == (2, real_error("json").pos)
    assert stored("unicode").object == b"caf\xe9!"
    back = stored("httpx status")
    assert type(back) is type(real_error("httpx status"))
    assert back.response is None
    assert "response" in back.__notes__[0]


def test_a_group_keeps_its_members_and_a_validation_error_its_problems():
    group, problems = real_error("group"), real_error("pydantic").errors()
    assert [*map(text_of, stored("group").exceptions)] == [*map(text_of, group.exceptions)]
    assert stored("group").subgroup(OSError) is not None
    for field in ("type", "loc", "msg"):
        assert [each[field] for each in stored("pydantic").errors()] == [each[field] for each in problems]


LIBRARY = """
@dataclass
class Place:
    line: int

class PlainError(Exception):
    pass

class OwnTextError(KeyError):
    def __str__(self):
        return f"no {self.args[0]} in line {self.place.line}"
"""


def import_library(monkeypatch):
    library = ModuleType("a_library")
    monkeypatch.setitem(sys.modules, library.__name__, library)
    library.dataclass = dataclass
    exec(LIBRARY, vars(library))
    return library


def test_an_error_whose_class_is_gone_keeps_its_name_and_text_and_gets_its_class_back_later(monkeypatch):
    library = import_library(monkeypatch)
    errors = [library.PlainError("plain", 2), library.OwnTextError("price")]
    errors[1].place = library.Place(3)
    data, texts = encode(errors), [*map(text_of, errors)]
    for cls in (library.PlainError, library.OwnTextError):
        cls.__qualname__ = "Renamed"
    del sys.modules[library.__name__]

    without = decode(data)
    assert [*map(text_of, without)] == texts
    assert isinstance(without[1], KeyError)

    library = import_library(monkeypatch)
    again = decode(encode(without))
    assert [*map(text_of, again)] == texts
    assert [*map(type, again)] == [library.PlainError, library.OwnTextError]
    assert again[1].place == library.Place(3)


def test_a_stored_name_that_is_not_that_of_an_exception_is_not_called():
    body = msgspec.msgpack.Ext(21, msgspec.msgpack.encode([["no such program"], None, 0]))
    back = decode(msgspec.msgpack.encode([1, [["error", "subprocess", "Popen", []]], body]))
    assert type(back).__bases__ == (Exception,)


@each_error
def test_an_error_is_stored_in_a_class_that_earlier_releases_can_build(name):
    writer = ValueWriter()
    writer.packable(real_error(name))
    ((kind, module, qualname, _),) = writer.table
    assert kind == "error"
    assert module == "builtins" or qualname == "DoublingError"
