"""Check a reader's solution to an exercise, in the lessons or in a course of your own.

For example:

    with exercise(1):
        expect("the total", total, 42)  # prints "Exercise 1: correct.", or what differs
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from streamweave_lab.showing import show


@contextmanager
def exercise(number: int) -> Iterator[None]:
    """Print whether the checks in this block pass. An error is printed too, so that "Run All" continues."""
    try:
        yield
    except AssertionError as error:
        verdict = f"not yet. {error}"
    except Exception as error:
        verdict = f"not yet. It raised {type(error).__name__}: {error}"
    else:
        verdict = "correct."
    print(f"Exercise {number}: {verdict}")  # noqa: T201 - the verdict is the output of the cell


def expect(what: str, found: object, wanted: object, hint: str = "") -> None:
    """Check that `found` equals `wanted`. Raises: AssertionError that shows both, and the hint."""
    if found != wanted:
        lines = f"Compare {what}:", f"  expected: {show(wanted, 500)}", f"  yours:    {show(found, 500)}", hint
        raise AssertionError("\n".join(filter(None, lines)))
