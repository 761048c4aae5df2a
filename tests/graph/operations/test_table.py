"""Each operation has a whole row in one table, and nothing else knows operations by their symbols."""

import pickle
import re
from pathlib import Path

import streamweave_lab as sw
from streamweave_lab.columns.evaluation import work_of
from streamweave_lab.graph.code.held_code import describe_code
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.operations.operand_uses import uses_of_inputs
from streamweave_lab.graph.operations.table import OPERATIONS
from tests.graph.operations.samples import AS_IN_POLARS, written_with

a = sw.col("a")
JUDGED = [written_with(sw, text) for texts in AS_IN_POLARS.values() for text in texts]
ONLY_ON_ROWS = [a["b"], sw.Expression("tuple", a, a), sw.setting("s", 1), a.dt.total_seconds()]
KINDS = {"bool", "int", "float", "str", "date", "datetime", "list", "tuple"}


def with_inner(expressions):
    return [found for each in expressions for found in (each, *with_inner(each._inputs))]


def test_every_operation_is_judged_and_has_a_whole_row():
    samples = {each.symbol: each for each in with_inner(JUDGED + ONLY_ON_ROWS)}
    assert samples.keys() == OPERATIONS.keys()
    for name, expression in samples.items():
        assert callable(expression.function)
        assert callable(work_of(OPERATIONS[name].on_columns))
        assert all(use for _, use in uses_of_inputs(expression, Use.VALUE))
        assert expression._gives in KINDS | {"number", "fraction", "choice", "element", "any"}


def test_different_expressions_have_different_texts_and_fingerprints_that_survive_pickling():
    for describe in repr, lambda each: str(describe_code(each, [])):
        described = list(map(describe, JUDGED))
        assert len(set(described)) == len(JUDGED)
        assert list(map(describe, pickle.loads(pickle.dumps(JUDGED)))) == described


def test_the_texts_that_checkpoints_hold_stay_the_same():
    old = abs(-a["b"]).cast(int).fill_null("x").round(1).is_in([2, 1]) | ~(a ** sw.setting("s", 2)).is_null()
    assert repr(old) == (
        "abs(-col('a')['b']).cast(int).fill_null('x').round(1).is_in([1, 2]) | (~(col('a') ** setting('s')).is_null())"
    )
    new = sw.when(a.str.contains("x", literal=True)).then(a.log()).otherwise(sw.coalesce(a.clip(1), 0))
    assert repr(new) == (
        "when(col('a').str.contains('x', literal=True)).then(col('a').log())"
        ".otherwise(coalesce(col('a').clip(1, None), 0))"
    )


def test_only_expressions_and_their_operations_compare_a_symbol():
    package = Path(sw.__file__).parent
    files = package.rglob("*.py")
    comparing = {file.name for file in files if re.search(r"\.symbol (==|!=|in|not in) ", file.read_text("utf-8"))}
    assert comparing == {"expressions.py", "operand_uses.py"}
