"""Read the code cells of a notebook as a list of statements.

IPython's own syntax, such as `%env` and `!ls`, needs a kernel. Each such *magic* becomes a statement that does nothing
and keeps its text, so that it can be named. Line numbers stay those of the cell.
"""

from __future__ import annotations

import ast
import json
import linecache
import re
from collections.abc import Iterator
from pathlib import Path
from textwrap import dedent

from streamweave_lab.cli.errors import LoadError
from streamweave_lab.cli.notebook.statements import Statement

INCLUDE = "service-include"
"""The tag of a cell whose statements are kept, even if the graph does not seem to need them."""
EXCLUDE = "service-exclude"
"""The tag of a cell that is left out without a warning."""

_MAGIC = re.compile(r"(\s*)(([\w.,\s]+=\s*)?[%!?].*|[\w.\[\]'\"]+\?{1,2}\s*|(pip|conda|cd|ls) [^=]*)")
"""A line such as `%env A=1`, `files = !ls`, `name?` or `cd data`. Group 1 is its indentation."""
_WRAPPER = re.compile(r"^(\s*)(%time +|%%(time|capture)\b.*)")
"""A magic that runs the Python after it once, as if it were not there."""


def read_statements(path: Path) -> Iterator[Statement]:
    """Yield the statements of all code cells, in their order. Raises: LoadError."""
    try:
        cells = [
            (number, "".join(cell["source"]), cell.get("metadata", {}).get("tags") or ())
            for number, cell in enumerate(json.loads(path.read_bytes())["cells"], 1)
            if cell["cell_type"] == "code"
        ]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise LoadError(f"{path} is not a notebook of format 4: {error}") from None
    for number, source, tags in cells:
        cell = f"cell {number} of {path.name}"
        if EXCLUDE in tags:
            yield Statement(cell, ast.Pass(), f"(the cell has the tag {EXCLUDE})", is_excluded=True)
        elif source.lstrip().startswith("%%") and not _WRAPPER.match(source):
            yield Statement(cell, ast.Pass(), source.strip(), is_magic=True)
        else:
            yield from _statements_of(cell, source, is_included=INCLUDE in tags)


def _statements_of(cell: str, source: str, *, is_included: bool) -> Iterator[Statement]:
    lines = re.split(r"\r\n?|\n", dedent(source) if source[:1].isspace() else source)
    trees, magics = _parse(cell, lines)
    # Let tracebacks and `inspect` find the cell's text. An entry is (size, time of change, lines, name). Without
    # a time, linecache never compares the entry with a file, so the size does not matter.
    linecache.cache[cell] = (1, None, [f"{line}\n" for line in lines], cell)
    done = 0  # the lines that earlier statements have
    for tree, following in zip(trees, [*trees[1:], None], strict=False):
        end = tree.end_lineno or tree.lineno
        yield from (Statement(cell, ast.Pass(), text, is_magic=True) for at, text in magics if done < at <= end)
        shares_a_line = tree.lineno == done or (following is not None and following.lineno == end)
        if not isinstance(tree, ast.Pass):
            text = ast.unparse(tree) if shares_a_line else "\n".join(lines[done:end])
            yield Statement(cell, tree, text, min(done + 1, tree.lineno), is_included=is_included)
        done = end


def _parse(cell: str, lines: list[str]) -> tuple[list[ast.stmt], list[tuple[int, str]]]:
    """Return the statements of a cell, and its magics with their line numbers. In `lines` these become `pass`.

    Only a line that Python refuses is a magic. A line inside a text or a calculation may begin with "%" too.
    """
    magics: list[tuple[int, str]] = []
    while True:
        try:
            return ast.parse("\n".join(lines), cell).body, magics
        except SyntaxError as error:
            index = min(error.lineno or 1, len(lines)) - 1
            magic = _MAGIC.fullmatch(lines[index])
            if magic is None:
                remedy = f"correct it, or give the cell the tag {EXCLUDE}"
                raise LoadError(f"{cell}, line {error.lineno}: {error.msg}; {remedy}") from None
        lines[index], is_wrapper = _WRAPPER.subn(r"\1", lines[index])
        if not is_wrapper:
            last = next((at for at in range(index, len(lines)) if not lines[at].endswith("\\")), index)
            magics.append((index + 1, "\n".join(lines[index : last + 1]).strip()))
            lines[index : last + 1] = [f"{magic[1]}pass", *[""] * (last - index)]
