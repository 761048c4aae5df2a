"""A replacement may name groups as Python and SQL do, and marks are parts of words."""

import polars as pl
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from tests.graph.operations.samples import on_columns

a = sw.col("a")
WORDS = ["हिन्दी भाषा", "Mu\u0308ller_2, e\u0301", "می\u200cخواهم!", "\u0301", "葛\U000e0100 城"]


@pytest.mark.parametrize(
    ("pattern", "value", "result"),
    [
        (r"(\d+)-(\d+)", r"\2/\1", "03/2024"),
        (r"(?P<year>\d+)-(\d+)", r"\g<year>0\t\2", "20240\t03"),
        (r"(\d+)-", r"$\1\\", "$2024\\03"),
        (r"(\d+)-", r"<\0>\\0", "<2024->\\003"),
        ("2024", r"[\0]", "[2024]-03"),
        ("2024", r"C:\1\new", r"C:\1\new-03"),
        (r"(\d+)-", r"C:\1\new\$1", r"C:\1\new\202403"),
    ],
)
def test_a_backslash_is_plain_text_unless_the_value_names_a_group_with_one(pattern, value, result):
    for expression in a.str.replace(pattern, value), a.str.replace_all(pattern, value):
        assert [expression({"a": "2024-03"})] == on_columns(expression, pa.table({"a": ["2024-03"]})) == [result]


@pytest.mark.parametrize("value", [r"\2", r"\g<name>", r"\1\q"])
def test_a_replacement_that_python_refuses_is_refused_at_once(value):
    with pytest.raises(GraphError, match="the replacement is not valid"):
        a.str.replace("(a)", value)


@pytest.mark.parametrize(
    "pattern", [r"\w+", r"\W", r"[\w,]+", r"[^\w\s]", r"[\W_]", r"[^\W\d]+", r"\b\w", r"\B\w", r"\\w"]
)
def test_words_with_marks_are_those_of_polars(pattern):
    expected = pl.Series(WORDS).str.replace_all(pattern, "<$0>").to_list()
    assert on_columns(a.str.replace_all(pattern, "<$0>"), pa.table({"a": WORDS})) == expected


def test_a_pattern_for_ascii_knows_no_marks():
    assert a.str.extract(r"(?a)(\w+)")({"a": WORDS[1]}) == "Mu"
    assert a.str.extract(r"(\w+)")({"a": WORDS[1]}) == "Mu\u0308ller_2"
    assert not a.str.contains(r"u\b")({"a": WORDS[1]})
