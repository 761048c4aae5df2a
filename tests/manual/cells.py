"""Run the Python blocks of a page as a notebook runs its cells, and compare what they show with the page.

The blocks of a page share their variables, an empty folder and one event loop, which has virtual time. A block shows
what it prints, its warnings, and the value of its last line. The page has that in a block marked `output`, in which
"…" stands for any text.
"""

import ast
import io
import linecache
import re
import sys
import warnings
from contextlib import asynccontextmanager, chdir, redirect_stdout
from inspect import CO_COROUTINE
from tempfile import TemporaryDirectory
from types import ModuleType

import pandas as pd
import pytest
from IPython.lib.pretty import pretty

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual


async def run_cell(code, file, names):
    """Run code that may await, and return the value of its last line."""
    linecache.cache[file] = (len(code), None, code.splitlines(keepends=True), file)
    tree = ast.parse(code)
    last = tree.body.pop().value if isinstance(tree.body[-1], ast.Expr) else ast.parse("None", mode="eval").body
    for part, mode in (tree, "exec"), (ast.Expression(last), "eval"):
        compiled = compile(part, file, mode, ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)
        value = eval(compiled, names)
        if compiled.co_flags & CO_COROUTINE:
            value = await value
    return value


@asynccontextmanager
async def stopping_runs():
    """Stop the runs that an example leaves going for its reader."""
    earlier = [*sw.runs().values()]
    try:
        yield
    finally:
        for run in sw.runs().values():
            if run not in earlier and not run.settled:
                await run.stop()


async def _shown_by(block, names):
    with redirect_stdout(io.StringIO()) as text, warnings.catch_warnings():
        warnings.simplefilter("always", RuntimeWarning)
        warnings.showwarning = lambda message, kind, *_: text.write(f"{kind.__name__}: {message}\n")
        value = await run_cell(block.code, block.file, names)
        if value is not None and not block.picture:
            with pd.option_context("display.width", 200, "display.max_columns", 20):
                text.write(pretty(value))
    return "\n".join(line.rstrip() for line in text.getvalue().splitlines()).strip("\n")


def outputs_of(blocks):
    """Return what each block shows, by block. Excerpts do not run."""
    module = ModuleType("notebook")

    async def run_all():
        async with stopping_runs():
            return {block: await _shown_by(block, vars(module)) for block in blocks if not block.is_excerpt}

    with TemporaryDirectory() as folder, chdir(folder), pytest.MonkeyPatch.context() as patch:
        patch.setitem(sys.modules, module.__name__, module)  # a store finds classes by their module
        return run_virtual(run_all())


def fits(written, shown):
    """Return whether the output on a page is that of its block. pandas pads columns differently in each version."""
    parts = (re.escape(" ".join(part.split())) for part in written.split("…"))
    return re.fullmatch(".*".join(parts), " ".join(shown.split())) is not None
