"""What users of pandas, NumPy and plain Python try first works, or says what to write."""

import math
import re

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError

a = sw.col("a")


def test_the_functions_of_numpy_build_our_expressions():
    theirs = [np.log(a), np.sqrt(a), np.abs(a), math.floor(a), np.power(a, 2), np.float64(2) < a, np.int64(2) - a]
    assert repr(theirs) == repr([a.log(), a.sqrt(), abs(a), a.floor(), a**2, a > 2.0, 2 - a])


@pytest.mark.parametrize(
    ("guess", "error", "words"),
    [
        (lambda: "big" if a > 1 else "small", GraphError, "sw.when("),
        (lambda: np.where(a > 1, "big", "small"), TypeError, "sw.when("),
        (lambda: a.where, AttributeError, "sw.when("),
        (lambda: np.clip(a, 0, 1), TypeError, ".clip("),
        (lambda: np.maximum(a, 0), TypeError, ".clip("),
        (lambda: np.sin(a), TypeError, "write a function"),
        (lambda: math.log(a), TypeError, ".log()"),
        (lambda: "x" in a, TypeError, ".str.contains("),
        (lambda: a.lower(), AttributeError, ".str.to_lowercase()"),
        (lambda: a.hour, AttributeError, ".dt.hour("),
        (lambda: a[:3], GraphError, ".str.slice("),
        (lambda: a.str[:3], GraphError, ".str.slice("),
        (lambda: a.str.strip(), AttributeError, ".str.strip_chars()"),
        (lambda: a.str.contains("x", case=False), TypeError, "(?i)"),
        (lambda: a.dt.floor("h"), AttributeError, ".dt.truncate("),
        (lambda: a.dt.dayofweek, AttributeError, "Monday is 1"),
        (lambda: a.dt.hour == 9, GraphError, ".dt.hour()"),
        (lambda: sw.Assign("step", day=a.dt.date), GraphError, ".dt.date()"),
        (lambda: sw.Window("step", sw.count(), sw.Tumbling("1s"), key=a.dt.date), GraphError, ".dt.date()"),
        (lambda: sw.Assign("step", v=sw.when(a > 1)), GraphError, ".then("),
        (lambda: sw.when(a > 1).then(1).otherwise(2).otherwise(3), GraphError, "must follow .then("),
        (lambda: sw.when(a > 1, "big").otherwise("small"), AttributeError, ".then("),
        (lambda: sw.when(lambda row: True), GraphError, "not a function"),
        (lambda: sw.when(a > 1).then(sw.sum("a")), GraphError, "Rolling"),
        (lambda: sw.coalesce(), GraphError, "at least one"),
        (lambda: a == sw.lit(None), GraphError, "is_null"),
        (lambda: a.is_between(1, 2, "neither"), GraphError, '"none"'),
        (lambda: a.log(1), GraphError, "base must be"),
        (lambda: a.str.starts_with(7), GraphError, "prefix must be text"),
        (lambda: a.str.slice(0, -1), GraphError, "cannot be negative"),
        (lambda: a.str.contains("("), GraphError, "literal=True"),
        (lambda: a.str.contains("[[:alpha:]]"), GraphError, "[A-Za-z]"),
        (lambda: a.str.extract(r"\d+"), GraphError, "group_index=0"),
        (lambda: a.str.replace("x", "$5"), GraphError, "$$"),
        (lambda: a.str.to_date("%Y-%M-%d"), GraphError, "%Y-%m-%d"),
        (lambda: a.str.to_datetime(time_zone="Berlin"), GraphError, "Europe/Berlin"),
        (lambda: a.dt.strftime("yyyy-MM"), GraphError, "%Y"),
        (lambda: a.dt.strftime("%Q"), GraphError, "%Q is unknown"),
        (lambda: a.dt.truncate("1M"), GraphError, '"1mo"'),
        (lambda: a.dt.replace_time_zone("UTC", ambiguous="infer"), GraphError, '"earliest"'),
        (lambda: sw.Collect("out", partition_by="day"), TypeError, "ParquetFile"),
    ],
)
def test_a_guess_or_a_slip_is_answered_at_once_with_what_to_write(guess, error, words):
    with pytest.raises(error, match=re.escape(words)):
        guess()
