from __future__ import annotations

import json

import pytest

from streamweave_lab.helpers.showing import printable, printable_json, printable_line


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("\x1b[31mred\x1b[0m", r"\x1b[31mred\x1b[0m"),
        ("a\rb", r"a\x0db"),
        ("title\x07", r"title\x07"),
        ("\x9b2J", r"\x9b2J"),
        ("user\u202egnp.exe", r"user\u202egnp.exe"),
        ("half \ud800 a pair", r"half \ud800 a pair"),
    ],
)
def test_what_a_terminal_would_obey_is_written_as_an_escape(text: str, shown: str) -> None:
    assert printable(text) == shown


@pytest.mark.parametrize("text", ["", "two\nlines\tand a tab", "grün 日本 שלום", "👩\u200d🚀", "a\u00a0b"])
def test_text_of_all_languages_stays_as_it_is(text: str) -> None:
    assert printable(text) == text


def test_a_line_has_no_line_ends() -> None:
    assert printable_line("one\r\n\ttwo\nthree\x1b[2J") == "one   two three [2J"


def test_a_json_document_keeps_its_value() -> None:
    value = {"error": "\x9b2J \u202e \x7f é"}
    document = printable_json(json.dumps(value, ensure_ascii=False))
    assert printable(document) == document
    assert json.loads(document) == value
