"""The Python blocks of the manual, and a way to get each graph that they build before the example runs it."""

import ast
import re
import sys
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from textwrap import dedent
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
        words = {getattr(node, "attr", None) or getattr(node, "id", None) for node in ast.walk(ast.parse(self.code))}
        return not words.isdisjoint({"Graph", *_MAKERS[1:]})

    def prerequisites(self):
        """Return the blocks that must run first. An excerpt or a recipe stands alone."""
        if self.is_excerpt or self.page.endswith("recipes.md"):
            return []
        return [each for each in blocks_of(self.page)[: self.number - 1] if not each.is_excerpt]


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


@contextmanager
def _ending_at_graph(wanted):
    """Count the graphs that the page itself makes, and not those of the functions that it calls."""
    numbers, make = count(), sw.Graph.__init__

    def made(graph, *paths, **options):
        make(graph, *paths, **options)
        frame, called = sys._getframe(1), "__init__"
        while frame is not None and not frame.f_code.co_filename.startswith("<cell "):
            frame, called = frame.f_back, frame.f_code.co_name
        if frame is not None and called in _MAKERS and next(numbers) == wanted:
            raise _BuiltError(graph)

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
