"""Write down an `Excerpt` of a notebook: as a module, and as the warning that names what it leaves out.

Both show a statement that is left out without the secrets that it may have.
"""

from __future__ import annotations

import ast
import builtins
import re
from collections.abc import Iterator
from itertools import accumulate, groupby
from textwrap import indent

from streamweave_lab.cli.bundle.secrets import masked
from streamweave_lab.cli.notebook.cells import EXCLUDE, INCLUDE
from streamweave_lab.cli.notebook.excerpt import Excerpt
from streamweave_lab.cli.notebook.statements import Statement
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.helpers.showing import cut_to, how_many

_IN_A_NOTEBOOK = {
    "__name__ == '__main__'": b"True",
    "'__main__' == __name__": b"True",
    "__name__ != '__main__'": b"False",
    "'__main__' != __name__": b"False",
}
"""The values of the comparisons that would have the opposite one in a module."""


def module_text(excerpt: Excerpt, secrets: Secrets) -> str:
    """Return the kept statements as they were written, and those that are left out as comments."""
    parts = [f'"""The graph of {excerpt.path.name!r}, as `streamweave-lab bundle` has written it."""']
    parts += [each.text for each in excerpt.kept if each.is_future_import]
    texts = {each: _as_in_a_notebook(each.text) for each in excerpt.kept if not each.is_future_import}
    texts |= {
        each: indent(masked(secrets.hide(each.text), is_python=not each.is_magic), "# left out: ")
        for each in excerpt.left_out
    }
    for cell, statements in groupby(filter(texts.__contains__, excerpt.statements), key=lambda each: each.cell):
        parts.append(f"# %% {cell}\n" + "\n".join(texts[each] for each in statements).strip())
    return "\n\n".join(parts) + "\n"


def _as_in_a_notebook(code: str) -> str:
    """Return code with its value instead of each test whether it is the main program. All else stays as written."""
    data = code.encode()  # the columns of a syntax tree count bytes
    starts = [0, 0, *accumulate(map(len, data.splitlines(keepends=True)))]  # by line number
    tests = [node for node in ast.walk(ast.parse(code)) if isinstance(node, ast.Compare)]
    for test in sorted(tests, key=lambda node: (node.lineno, node.col_offset), reverse=True):
        if value := _IN_A_NOTEBOOK.get(ast.unparse(test)):
            begin, end = (
                starts[test.lineno] + test.col_offset,
                starts[test.end_lineno or 0] + (test.end_col_offset or 0),
            )
            data = data[:begin] + value + data[end:]
    return data.decode()


def warnings_about(excerpt: Excerpt) -> Iterator[str]:
    """Yield a warning that lists what is left out, and one for each other run that the graph needs."""
    if left_out := [each for each in excerpt.left_out if not each.is_excluded]:
        yield "\n".join(
            (
                f"the graph runs without {how_many(len(left_out), 'statement')} of {excerpt.path.name}:",
                *(f"  {_short(each)}{_hint(excerpt, each)}" for each in left_out),
                f"If the results depend on one, give its cell the tag {INCLUDE}.",
                f"The tag {EXCLUDE} leaves a whole cell out without this warning.",
            )
        )
    defined = {*dir(builtins)}.union(*(each.binds for each in excerpt.kept))
    if "*" not in defined and (missing := ", ".join(sorted(excerpt.names - defined))):
        yield f"the graph's code uses {missing}, which no kept statement defines; define or import that above the graph"
    for each in excerpt.kept:
        if each in excerpt.runs.starts:
            yield f"the graph needs what this run makes, so each start repeats it: {_short(each)}"


def _short(statement: Statement) -> str:
    """Return the number of a statement's cell, and its first line of code."""
    lines = masked(statement.text, is_python=not statement.is_magic).split("\n")
    first = next((line for line in lines if line.strip() and not line.lstrip().startswith(("#", "@"))), "")
    first = re.sub(r"""^(\w+ *= *)["'].*""", r'\1"…"', first)  # it may be a secret of any name, and logs travel far
    return f"{statement.cell.partition(' of ')[0]}: {cut_to(first, 71)}"


def _hint(excerpt: Excerpt, statement: Statement) -> str:
    """Return why a statement deserves a second look, or "". The hint decides nothing."""
    if statement.is_magic:
        return "  <- only a kernel runs this; write it in Python if the graph needs it"
    if statement in excerpt.runs.starts and statement.binds & excerpt.names:
        return "  <- a service lacks this run; if the graph needs its results, save them in a file"
    if statement is excerpt.start:
        return "  <- `bundle` takes its settings, but no other option; `run` needs --config"
    if statement in excerpt.runs.about_runs:
        return "  <- put this into the configuration file" if re.search(r"\.(configure|tune)\(", statement.text) else ""
    functions = [each for each in excerpt.statements if each.binds & statement.reads]
    used = statement.reads.union(*(each.reads_later for each in functions))
    has_effect = statement.changes or any(isinstance(node, ast.Call) for node in statement.nodes)
    variables = {
        name for each in excerpt.kept if isinstance(each.tree, ast.Assign | ast.AnnAssign) for name in each.binds
    }
    shared = (statement.binds & excerpt.names) - excerpt.imported
    if has_effect and not statement.binds & excerpt.runs.graph_names:
        shared |= used & variables
    return f"  <- may change {', '.join(sorted(shared))}" if shared else ""
