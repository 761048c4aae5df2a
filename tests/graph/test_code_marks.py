"""The mark of a node's code changes with what the code does, and with nothing else."""

from __future__ import annotations

import os
import subprocess
import sys
from itertools import count
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.graph.code.definitions import Definitions

CELLS = count()
IMPORTS = (
    "import dataclasses, enum, functools, math, operator, typing, pydantic, streamweave_lab as sw\n"
    "def mapping(f): return sw.Map('m', f)\n"
)
STEP = "class S(sw.Step):\n    {}\n    def on_item(self, n): self.emit(self.out, n * self.rate)\nnode = S('m')"
FACTORY = "def scaled(rate):\n    return lambda n: n * rate\nnode = mapping(scaled({}))"
WRAPPED = "def deco(f):\n    @functools.wraps(f)\n    def wrapper(n): return f(n)\n    return wrapper\n"
COUNTED = "class Counted:\n    def __init__(self, f): self.f = f\n    def __call__(self, n): return self.f(n)\n"
WINDOW = "node = sw.Window('m', {}, sw.Tumbling(seconds=5))"


def defined(cell: str) -> dict[str, Any]:
    names: dict[str, Any] = {"__name__": "__main__"}
    for part in (IMPORTS, cell):
        exec(compile(part, f"<cell {next(CELLS)}>", "exec", dont_inherit=True), names)
    return names


def mark(node: sw.Node) -> str:
    return Definitions([node]).fingerprints()[node.name]


EDITS = {
    "the order of operands": ("node = mapping(lambda r: {})", "r.a - r.b", "r.b - r.a"),
    "a small number": ("node = mapping(lambda n: n // {})", "10", "20"),
    "the type of a number": ("node = mapping(lambda n: n * {})", "1", "1.0"),
    "a test for None": ("node = mapping(lambda n: n {} None)", "is", "is not"),
    "a test for a member": ("node = mapping(lambda n: n {} (1, 2))", "in", "not in"),
    "and for or": ("node = mapping(lambda r: r.a {} r.b)", "and", "or"),
    "a slice": ("node = mapping(lambda text: text[{}])", ":2", "2:"),
    "the end of a long text": (f"node = mapping(lambda n: n + '{'x' * 500}{{}}')", "a", "b"),
    "a member of a set": ("node = mapping(lambda day: day in {{'Sat', '{}'}})", "Sun", "Fri"),
    "a comprehension": ("node = mapping(lambda ns: [n + {} for n in ns])", "1", "2"),
    "the order of parameters": ("node = sw.Reduce('m', lambda {}: a - b, initial=0)", "a, b", "b, a"),
    "an indentation": ("def f(n):\n  if n:\n    n += 1\n{}n *= 2\n  return n\nnode = mapping(f)", "  ", "    "),
    "a default": ("node = mapping(lambda n, rate={}: n * rate)", "2", "3"),
    "a default of a keyword": ("node = mapping(lambda n, *, rate={}: n * rate)", "2", "3"),
    "a value in a closure": (FACTORY, "2", "3"),
    "an argument of a partial": ("node = mapping(functools.partial(round, ndigits={}))", "1", "2"),
    "a function of Python": ("node = mapping({})", "math.sqrt", "math.log"),
    "an itemgetter": ("node = mapping(operator.itemgetter({}))", "0", "1"),
    "an expression": ("node = mapping(sw.col('a') {} 1)", "+", "-"),
    "a long expression": ("node = mapping(sw.col('a').is_in([*range(500), {}]))", "998", "999"),
    "the name of a field": ("node = mapping('{}')", "a", "b"),
    "a helper's helper": ("def h(n): return n + {}\ndef g(n): return h(n)\nnode = mapping(lambda n: g(n))", "1", "2"),
    "a recursive helper": ("def g(n): return n and g(n - {})\nnode = mapping(g)", "1", "2"),
    "a helper in a table": ("table = {{'a': lambda n: {}}}\nnode = mapping(lambda n: table['a'](n))", "1", "2"),
    "a cached helper": ("@functools.cache\ndef g(n): return n + {}\nnode = mapping(lambda n: g(n))", "1", "2"),
    "a decorated function": (WRAPPED + "@deco\ndef f(n): return n + {}\nnode = mapping(f)", "1", "2"),
    "a function in an object": (COUNTED + "node = mapping(Counted(lambda n: n + {}))", "1", "2"),
    "a method of an object": ("class M:\n  def f(self, n): return {}\nnode = mapping(M().f)", "1", "2"),
    "a property of a node": (STEP, "rate = property(lambda self: 2)", "rate = property(lambda self: 3)"),
    "a constant of a node": (STEP, "rate = 2", "rate = 3"),
    "a field": ("@dataclasses.dataclass\nclass R:\n  n: int\n  {}: int = 0\nnode = mapping(lambda n: R(n))", "a", "b"),
    "a field of a model": ("class R(pydantic.BaseModel):\n  {}: int\nnode = mapping(lambda r: R(**r))", "a", "b"),
    "a member of an enum": ("class E(enum.Enum):\n  A = {}\nnode = mapping(E)", "1", "2"),
    "an aggregate's function": (WINDOW.format("sw.sum(lambda r: r.{})"), "a", "b"),
    "one of several aggregates": (WINDOW.format("{{'n': sw.count(), 'x': sw.mean(lambda r: r.{})}}"), "a", "b"),
    "an expression by name": ("warm = sw.col('t') > {}\nnode = mapping(lambda r: warm(r))", "20", "25"),
    "a generator": ("def rows():\n  yield {}\nnode = sw.Replay('m', rows())", "1", "2"),
}


@pytest.mark.parametrize(("cell", "old", "new"), EDITS.values(), ids=EDITS)
def test_an_edit_changes_the_mark_and_running_a_cell_again_does_not(cell: str, old: str, new: str) -> None:
    first, again, edited = (mark(defined(cell.format(each))["node"]) for each in (old, old, new))
    assert first == again
    assert first != edited


NO_EDITS = {
    "lines": ("def f(a):\n  b = a; c = b\n  return b - c", "\n\ndef f(a):\n  b = a\n  c = b\n  return (b\n    - c)"),
    "a docstring": ("def f(a): return a + 'x'", "def f(a):\n  'Add an x.'\n  return a + 'x'  # why"),
    "names of variables": ("def f(a):\n  b = a + 1\n  return b", "def f(z):\n  y = z + 1\n  return y"),
    "an import in its cell": ("def f(a): return math.sqrt(a)", "import math\ndef f(a): return math.sqrt(a)"),
    "a function that is not used": ("def g(): return 1\nf = lambda a: a", "def g(): return 2\nf = lambda a: a"),
    "a password": ("def f(a, password='old'): return a", "def f(a, password='new'): return a"),
    "an inner class": ("def f(a):\n  class C: pass\n  return C", "\ndef f(a):\n\n  class C: pass\n  return C"),
}


@pytest.mark.parametrize(("one", "other"), NO_EDITS.values(), ids=NO_EDITS)
def test_what_does_not_change_the_meaning_leaves_the_mark(one: str, other: str) -> None:
    assert mark(sw.Map("m", defined(one)["f"])) == mark(sw.Map("m", defined(other)["f"]))


def test_state_that_the_functions_change_is_no_part_of_their_marks() -> None:
    graph = defined("""
@dataclasses.dataclass
class Row:
    n: int
    made = 0
model, rows = None, []
def draw():
    calls, seen = 0, []
    def counting(n):
        nonlocal calls
        global model
        calls += 1
        Row.made += 1
        model = Row(n)
        seen.append(n)
        rows.append(model)
        return n
    steps = sw.Replay("in", [1, 2]) >> sw.Map("counting", counting)
    return sw.Graph("g", steps >> sw.Map("reading", lambda n: (calls, len(seen))) >> sw.ForEach("out", seen.append))
graph = draw()
""")["graph"]
    before = Definitions(graph).fingerprints()
    graph.run_to_end()
    assert Definitions(graph).fingerprints() == before


def test_objects_that_fail_when_they_are_looked_at_do_not_matter() -> None:
    names = defined("""
class Touchy:
    def __getattr__(self, name): raise RuntimeError(name)
    def __repr__(self): raise RuntimeError
    def __eq__(self, other): raise RuntimeError
class Proxy(Touchy):
    __module__, __class__, __call__ = "json", property(lambda self: 1 / 0), print
circle = [Proxy()]
circle.append(circle)
def make(touchy=Touchy(), huge=10**5000):
    def f(n): return touchy, circle, huge, later, not_defined, f
    return f
    later = 1
""")
    assert mark(sw.Map("m", names["make"]())) == mark(sw.Map("m", names["make"]()))


@pytest.mark.systems
def test_a_mark_is_the_same_under_each_hash_seed() -> None:
    program = """
import streamweave_lab as sw
from streamweave_lab.graph.code.definitions import Definitions
week = lambda day, free=frozenset("abcdef"): day in {"Fri", "Sat", "Sun", ("a", "b")} or day in free
print(Definitions([sw.Map("a", week), sw.Map("b", sw.col("day").is_in("uvwxyz".split("w")))]).fingerprints())
"""
    marks = {
        subprocess.check_output([sys.executable, "-c", program], env={**os.environ, "PYTHONHASHSEED": seed})
        for seed in "12"
    }
    assert len(marks) == 1
