"""The Python blocks of the manual, and a way to get each graph that they build before the example runs it."""

import ast
import re
import sys
from contextlib import contextmanager
from functools import cache
from itertools import count
from pathlib import Path
from textwrap import dedent
from traceback import walk_stack
from typing import NamedTuple

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.manual.cells import run_cell, stopping_runs

ROOT = Path(__file__).parents[2]
BLOCK = re.compile(
    r"(?P<source>^(?P<indent> *)```(?P<language>python3?|py|pycon|ipython3?)\n(?P<code>.*?)^(?P=indent)```)"
    r"(\s+```output\n(?P<output>.*?)^(?P=indent)```)?"
    r"(?=\s+!\[[^]]*\]\((?P<picture>[^)]+)\)|)",
    re.DOTALL | re.MULTILINE,
)
_MAKERS = ("__init__", "from_mermaid", "extended")
"""The methods of Graph by which an example gets a graph."""


class Block(NamedTuple):
    page: str
    number: int
    """Its place among the Python blocks of the page, from 1."""
    code: str
    is_excerpt: bool
    """Whether it is marked `py`, which says that it does not run as it stands."""
    output: str
    """The text of the `output` block below it."""
    picture: str | None
    """The path of a picture right below it, which shows the value of its last line."""

    def __str__(self):
        return f"{self.page.removeprefix('docs/')}:{self.number}"

    @property
    def file(self):
        return f"<cell {self.number}>"

    @property
    def names_a_graph_maker(self):
        return _names_a_graph_maker(ast.parse(self.code))

    @property
    def may_build_a_graph(self):
        """Whether it names a maker of graphs, or a function of an earlier block that does."""
        helpers = {name for each in self.prerequisites() for name in _functions_with_graphs(each.code)}
        return self.names_a_graph_maker or bool(helpers and helpers & _words_in(ast.parse(self.code)))

    def prerequisites(self):
        """Return the blocks that must run first. An excerpt or a recipe stands alone."""
        if self.is_excerpt or self.page.endswith("recipes.md"):
            return []
        return [each for each in blocks_of(self.page)[: self.number - 1] if not each.is_excerpt]


def _words_in(tree):
    return {getattr(node, "attr", None) or getattr(node, "id", None) for node in ast.walk(tree)}


def _names_a_graph_maker(tree):
    return not _words_in(tree).isdisjoint({"Graph", *_MAKERS[1:]})


@cache
def _functions_with_graphs(code):
    functions = (each for each in ast.parse(code).body if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef))
    return {each.name for each in functions if _names_a_graph_maker(each)}


def blocks_of(page):
    found = BLOCK.finditer((ROOT / page).read_text(encoding="utf-8"))
    return [
        Block(page, number, dedent(each["code"]), each["language"] == "py", each["output"] or "", each["picture"])
        for number, each in enumerate(found, 1)
    ]


PAGES = ["README.md", *sorted(path.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("*.md"))]
BLOCKS = [block for page in PAGES for block in blocks_of(page)]


class _BuiltError(BaseException):
    """Ends an example that has built the wanted graph."""


def build(block, wanted, names, replacements):
    """Run a block until it has built its graph number `wanted`, from 0, and return that; None if it has no more.

    `names` gets the variables of the block. `replacements` are made in its text.
    """
    names["sw"] = sw
    code = block.code
    for old, new in replacements.items():
        assert old in code, f"{block} has no {old!r} any more"
        code = code.replace(old, new)

    async def run_cells():
        async with stopping_runs():
            for each in block.prerequisites():
                await run_cell(each.code, each.file, names)
            try:
                with _ending_at_graph(wanted):
                    await run_cell(code, block.file, names)
            except _BuiltError as built:
                return built.args[0]
        return None

    with _without_checks():
        return run_virtual(run_cells())


def _ending_at_graph(wanted):
    numbers = count()

    def note(graph, _):
        if next(numbers) == wanted:
            raise _BuiltError(graph)

    return noting_graphs(note)


@contextmanager
def noting_graphs(note):
    """Call `note` with each graph that a page itself makes, and the file of the block that is running.

    The graphs that functions of the package make for their own use do not count.
    """
    make = sw.Graph.__init__

    def made(graph, *paths, **options):
        make(graph, *paths, **options)
        frame, called = sys._getframe(1), "__init__"
        while frame is not None and not frame.f_code.co_filename.startswith("<cell "):
            frame, called = frame.f_back, frame.f_code.co_name
        if frame is not None and called in _MAKERS:
            files = [each.f_code.co_filename for each, _ in walk_stack(frame)]
            note(graph, next(file for file in reversed(files) if file.startswith("<cell ")))

    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(sw.Graph, "__init__", made)
        yield


@contextmanager
def _without_checks():
    """Skip the slow checks of `sw.testing`. The tests that run each page as it stands have them."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        for name in ("check_source", "check_destination", "check_store"):
            monkeypatch.setattr(sw.testing, name, lambda *_, **__: None)
        yield
