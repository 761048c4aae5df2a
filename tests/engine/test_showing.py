"""Text for values of users: whatever their classes do, a message about them never fails and costs next to nothing."""

from __future__ import annotations

import math
from collections import Counter, defaultdict, deque, namedtuple
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pandas as pd
import pytest

from streamweave_lab.errors import show, show_error, user_failure
from streamweave_lab.helpers.showing import instant, show_briefly, show_text, show_traceback


class Detached:
    """As a row of an ORM whose session is closed."""

    def __repr__(self) -> str:
        raise LookupError("the session is closed")


class Leaves:
    def __repr__(self) -> str:
        raise SystemExit(3)


class NoText:
    def __repr__(self) -> Any:
        return 3


class Meta(type):
    def __getattribute__(cls, name: str) -> Any:
        raise RuntimeError(name)


class Hostile(metaclass=Meta):
    pass


class Length(list[Any]):
    def __len__(self) -> int:
        raise ValueError("no length")

    def __eq__(self, other: object) -> bool:
        raise ValueError("cannot be compared")

    __hash__ = None  # type: ignore[assignment]


Point = namedtuple("Point", "x y")


@dataclass
class Row:
    number: int
    text: Any


@pytest.mark.parametrize(
    "value",
    [
        1, None, 1.5, "it's", b"x", [1, [2]], (1,), (), set(), {1}, frozenset({1}), {}, {"b": [1], "a": 2}, Row(1, "x"),
        Point(1, 2), defaultdict(int, a=1), Counter("aab"), deque([1]), range(3), ValueError("x"), KeyError("x"), len,
        Row,
    ],
)  # fmt: skip
def test_a_value_is_shown_as_its_own_repr(value: object) -> None:
    assert show(value) == repr(value)


def test_a_repr_that_fails_is_named_with_what_it_raised() -> None:
    assert show(Detached()) == "<Detached: its repr() raised LookupError>"
    assert show(Leaves()) == "<Leaves: its repr() raised SystemExit>"
    assert show(NoText()) == "<NoText: its repr() raised TypeError>"
    assert show([1, Detached()]) == "[1, <Detached: its repr() raised LookupError>]"
    assert show(Length([1, 2])) == "[1, 2]"
    assert show(Hostile()) == "<cannot be shown: RuntimeError>"


def test_an_error_that_holds_such_a_value_is_shown_all_the_same() -> None:
    assert show_error(KeyError(Detached())) == "KeyError(<Detached: its repr() raised LookupError>)"
    with pytest.raises(KeyError) as raised:
        raise KeyError(Detached())
    assert "test_showing.py" in show_traceback(raised.value)


def test_an_error_of_the_system_names_its_file() -> None:
    assert show_error(PermissionError(13, "Permission denied", "/data/x")) == (
        "PermissionError: [Errno 13] Permission denied: '/data/x'"
    )


def test_ctrl_c_is_not_taken_for_a_failing_repr() -> None:
    class Interrupted:
        def __repr__(self) -> str:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        show(Interrupted())


class Counted(str):
    """A text that knows whether all of it was read."""

    __slots__ = ("read",)

    def __repr__(self) -> str:
        self.read = True
        return super().__repr__()


@pytest.mark.parametrize(
    "around", [lambda text: text, lambda text: [text], lambda text: Row(1, text), lambda text: Point(text, 1), KeyError]
)
def test_a_huge_value_is_never_written_whole(around: Callable[[Any], Any]) -> None:
    text = Counted("x" * 1_000_000)
    text.read = False
    assert len(show(around(text))) == 200
    assert not text.read


def test_a_text_that_no_file_can_take_is_escaped() -> None:
    class Odd:
        def __repr__(self) -> str:
            return "\ud800"

    assert show(Odd()) == "\\ud800"
    assert show_text("\ud800é") == "\\ud800é"


def test_collections_that_hold_themselves_come_to_an_end() -> None:
    endless: list[Any] = []
    endless.append(endless)
    assert len(show(endless)) < 50


def test_whatever_a_function_raises_is_a_failure_but_ctrl_c_is_not() -> None:
    def caught(error: BaseException) -> bool:
        try:
            try:
                raise error
            except user_failure():
                return True
        except BaseException:
            return False

    assert [caught(error) for error in (ValueError(), SystemExit(2), GeneratorExit())] == [True, True, True]
    assert not caught(KeyboardInterrupt())


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (1_357_017_300.0, "2013-01-01 05:15:00 UTC"),
        (0.0, "0 s"),
        (3600.5, "3,600.5 s"),
        (-20.0, "-20 s"),
        (1e30, f"{1e30:,.0f} s"),
        (math.inf, "the end"),
        (-math.inf, "the beginning"),
    ],
)
def test_an_event_time_is_a_date_or_seconds_since_a_beginning(seconds: float, text: str) -> None:
    assert instant(seconds) == text


@pytest.mark.parametrize("write", [show, show_briefly])
@pytest.mark.parametrize(
    "value",
    ["it's", "x" * 500, 7, 10**900, 0.1, None, True, datetime(2024, 3, 1, tzinfo=UTC), pd.Timestamp(5)],
    ids=lambda value: type(value).__name__,
)
def test_a_plain_row_has_the_text_of_any_other_dict(write: Callable[[Any], str], value: Any) -> None:
    class Row(dict[str, Any]):
        pass

    assert write({"a": value, "b": 1}) == write(Row(a=value, b=1))
