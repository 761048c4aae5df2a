"""Errors in the words of the command line."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

import streamweave_lab
from streamweave_lab.cli import errors

PACKAGE = Path(streamweave_lab.__file__).parent


def texts(source: str) -> Iterator[str]:
    """Yield every string in a module, with `x` for each value in an f-string."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.JoinedStr):
            yield "".join(str(part.value) if isinstance(part, ast.Constant) else "x" for part in node.values)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value


@pytest.fixture(scope="module")
def sources() -> list[str]:
    return [file.read_text(encoding="utf-8") for file in PACKAGE.rglob("*.py") if file != Path(errors.__file__)]


@pytest.mark.parametrize("advice", errors.CLI_OPTIONS)
def test_each_advice_that_has_an_option_instead_is_still_given(sources: list[str], advice: str) -> None:
    # Parsing the whole package takes seconds.
    likely_first = sorted(sources, key=lambda source: not re.search(advice, re.sub(r"\{.*?\}", "x", source)))
    is_given = any(re.search(advice, text) for source in likely_first for text in texts(source))
    assert is_given, "no message says this any more: give its new words in CLI_OPTIONS"
