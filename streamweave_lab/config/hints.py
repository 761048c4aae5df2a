"""Guess how to fix a setting that was written as in Python, YAML or a word processor.

`syntax_hint` is for a TOML or JSON file that cannot be parsed. `value_hint` is for a text that the field's type
refuses, such as "1,5" for a number. Both return an ending for the sentence about the problem, such as "; write 1.5", or
"" if they have no guess.

The helpers of `syntax_hint` see the faulty line in two parts: `before` the column that the parser names, and the `rest`
from there on. Each returns a hint, or "" if it does not apply.
"""

from __future__ import annotations

import json
import re
import unicodedata
from shlex import quote
from typing import Any, get_args

_CURLY_QUOTES = "“”„‟«»‘’‚‛"
_BOOLEAN_BY_WORD = {"true": "true", "yes": "true", "on": "true", "false": "false", "no": "false", "off": "false"}
_NULL_WORDS = frozenset({"none", "null", "nil", "undefined"})
_POSITION = re.compile(r"line (\d+),? column (\d+)")

_TRAILING_COMMA = "remove the comma after the last value"

_LONGEST_EXAMPLE = 100
"""A list with more characters than this is not repeated in a hint."""

# Pydantic's types of error for a value that should be a list, a table (a dict or model), or a number or bool.
_LIST_ERRORS = frozenset({"list_type", "tuple_type", "set_type", "frozen_set_type"})
_TABLE_ERRORS = frozenset({"dict_type", "model_type", "model_attributes_type", "dataclass_type"})
_SCALAR_ERRORS = frozenset({"float_parsing", "int_parsing", "bool_parsing"})


def syntax_hint(text: str, problem: str, *, is_json: bool) -> str:
    """Return how to fix the `problem` that a parser has with `text`, beginning with "; "; "" if that is unknown.

    The text itself is never quoted, because it may be a secret.
    """
    position = _POSITION.search(problem)
    if position is None:
        return _curly_quote_hint(text)
    line_number, column = int(position[1]), int(position[2])  # both count from 1
    line = text.split("\n")[line_number - 1]
    before, rest = line[: column - 1], line[column - 1 :]
    if re.search(r"hex value|escape|Unescaped", problem):
        return "; a backslash in double quotes starts an escape: write two" + ("" if is_json else ", or single quotes")
    if "trailing comma" in problem:  # Python 3.13 reports this with the place of the comma
        return f"; {_TRAILING_COMMA}"
    hint = _quote_hint(rest, is_json) or _invisible_character_hint(rest) or _punctuation_hint(before, rest, is_json)
    if not hint and not problem.startswith("Extra data"):  # a word after the end of the JSON is not meant as a value
        hint = _bare_word_hint(rest, is_json)
    return f"; {hint}" if hint else ""


def _curly_quote_hint(text: str) -> str:
    """Find curly quotes anywhere. A string that ends in one stays open, and the parser then names no line."""
    for number, line in enumerate(text.split("\n"), 1):
        if any(quote in line.partition("#")[0] for quote in _CURLY_QUOTES):
            return f"; line {number} has curly quotes: write straight ones, \" or '"
    return ""


def _quote_hint(rest: str, is_json: bool) -> str:
    if rest[:1] and rest[0] in _CURLY_QUOTES:
        return 'these are curly quotes: write straight ones, "'
    return 'JSON has only double quotes: write "' if is_json and rest.startswith("'") else ""


def _invisible_character_hint(rest: str) -> str:
    if not rest or rest[0].isascii() or unicodedata.category(rest[0]) not in ("Zs", "Cf"):  # spaces, format signs
        return ""
    return f"there is an invisible character (U+{ord(rest[0]):04X}): replace it with a space, or remove it"


def _punctuation_hint(before: str, rest: str, is_json: bool) -> str:
    """Recognise wrong punctuation, such as a decimal comma, YAML's colon, or a comment in JSON."""
    if rest.startswith(",") and before[-1:].isdigit():
        return "write a number with a point, such as 1.5"
    if rest.startswith((":", "=")) and not is_json:
        return "write key = value"
    if rest.startswith(".") and not is_json:
        return "write a digit before and after the point, such as 0.5"
    if is_json and (before.rstrip().endswith(",") and rest[:1] in "}]"):
        return _TRAILING_COMMA
    return "JSON has no comments: remove it" if is_json and rest.startswith(("//", "#", "/*")) else ""


def _bare_word_hint(rest: str, is_json: bool) -> str:
    """Recognise a bare word: True, yes or None from another language, or a text without its quotes."""
    word = re.match(r"[^\W\d]\w*", rest)
    if word is None:
        return ""
    lowered = word[0].lower()
    if lowered in _BOOLEAN_BY_WORD:
        return f"write {_BOOLEAN_BY_WORD[lowered]}"
    if lowered in _NULL_WORDS:
        return "write null" if is_json else "TOML has no null: leave the line out to use the default"
    return "a text must be in quotes"


def value_hint(error_type: str, value: Any, annotation: Any, where: str) -> str:
    """Return how to write a text that its field has refused, beginning with "; "; "" if that is unknown.

    `error_type` is pydantic's name of the problem, and `annotation` the field's type. `where` describes the source of
    the text, and ends with the name of the variable if it came from the environment.
    """
    if not isinstance(value, str):
        return ""
    if error_type in _LIST_ERRORS | _TABLE_ERRORS:
        example = '{"key": "value"}' if error_type in _TABLE_ERRORS else _list_example(value, annotation)
    elif error_type in _SCALAR_ERRORS and (scalar := _cleaned_scalar(value, error_type)):
        example = scalar
    elif error_type in _SCALAR_ERRORS and not value.strip() and "STREAMWEAVE_" in where:  # an empty variable
        return "; unset it to use the default"
    elif value.strip().lower() in _NULL_WORDS and type(None) in get_args(annotation):
        example = "null"
    else:
        return "; leave out the curly quotes" if value.strip(_CURLY_QUOTES) != value else ""
    variable = re.search(r"\bSTREAMWEAVE_\w+$", where)
    return f"; write {variable[0]}={quote(example)}" if variable else f"; write {example}"


def _cleaned_scalar(value: str, error_type: str) -> str:
    """Return the number or truth value that a text means; "" if there is none.

    The text may have quotes (Docker keeps them), a comment or a decimal comma.
    """
    text = value.partition("#")[0].strip().strip("\"'" + _CURLY_QUOTES).strip()
    if error_type == "bool_parsing":
        return _BOOLEAN_BY_WORD.get(text.lower(), "")
    pattern = r"[-+]?\d+" if error_type == "int_parsing" else r"[-+]?\d+([.,]\d+)?"
    return text.replace(",", ".") if re.fullmatch(pattern, text) else ""


def _list_example(value: str, annotation: Any) -> str:
    """Return the text `value` as a JSON list, or a general example if that would be long or not printable."""
    text = json.dumps(_split_into_items(value, annotation), ensure_ascii=False)
    return text if len(text) <= _LONGEST_EXAMPLE and text.isprintable() else '["a", "b"]'


def _split_into_items(value: str, annotation: Any) -> list[Any]:
    """Split a text at its commas, or else at its spaces, and leave out brackets and quotes.

    The items become numbers if the field's type, `annotation`, is a collection of numbers.
    """
    inner = value.strip().strip("[](){}")
    parts = inner.split(",") if "," in inner else inner.split()
    texts = [part.strip().strip("\"'" + _CURLY_QUOTES) for part in parts]
    # Look two levels deep, to find the `int` of `list[int] | None` too.
    item_types = {item_type for outer in (annotation, *get_args(annotation)) for item_type in get_args(outer)}
    if str not in item_types and item_types & {int, float}:
        return [_as_number(text) for text in texts if text]
    return [text for text in texts if text]


def _as_number(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text
