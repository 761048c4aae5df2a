"""Load a graph from a notebook by running only those statements of its cells that the graph needs.

The other statements start runs, wait, draw and write files, which would do harm here. A statement is needed if it
assigns a name that the graph uses, or changes the value of such a name, and comes no later than the last
assignment of the graph itself. The names that a needed statement reads are then needed too, until nothing is added.
"""

from __future__ import annotations

import ast
import json
import linecache
import re
import symtable
import sys
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from types import CodeType, ModuleType

from streamweave_lab.cli.errors import LoadError, suggest

_MAGIC = re.compile(r"^(\s*)([%!?].*|[\w.\[\]'\"]+\?{1,2})\s*$")
"""A line in IPython's own syntax: `%time …`, `!ls`, `?name` or `name?`. Group 1 is its indentation."""
_ASSIGNED_MAGIC = re.compile(r"^(\s*)([\w.,\s]+)=\s*[%!].*$")
"""A line that assigns the result of such syntax, as in `files = !ls`. Group 2 is the target."""


@dataclass(frozen=True)
class Statement:
    """One top-level statement of a cell."""

    cell: str
    """The cell's name, such as "cell 3 of flights.ipynb". All cells of the file are counted, from 1."""
    tree: ast.stmt

    @cached_property
    def binds(self) -> set[str]:
        """The names that it assigns; {"*"} for `from … import *`, whose names cannot be known."""
        if isinstance(self.tree, ast.ImportFrom) and any(each.name == "*" for each in self.tree.names):
            return {"*"}
        return {each.get_name() for each in self._scope.get_symbols() if each.is_assigned() or each.is_imported()}

    @cached_property
    def reads(self) -> set[str]:
        """The names that it uses, also inside functions and classes."""
        own = {each.get_name() for each in self._scope.get_symbols() if each.is_referenced()}
        return own.union(*map(_global_names, self._scope.get_children()))

    @cached_property
    def _scope(self) -> symtable.SymbolTable:
        return symtable.symtable(ast.unparse(_NormalizeForSymtable().visit(deepcopy(self.tree))), self.cell, "exec")

    @cached_property
    def changes(self) -> set[str]:
        """The names whose values it visibly changes in place: `x.append(1)`, `x[0] = 1`, `x.y = 1`."""
        return set(_changed_names(self.tree))


class _NormalizeForSymtable(ast.NodeTransformer):
    """Rewrites a statement, keeping its names, so that `symtable` says the same of it on each Python.

    The result is only analysed, never run. `await` and `async` are removed, because `symtable` of Python 3.14 refuses
    them outside a function, although a cell may have them. Comprehensions become generator expressions, because from
    3.12 on their variables would count as assigned by the statement.
    """

    def visit(self, node: ast.AST) -> ast.AST:
        """Return the replacement of a node, or the node itself."""
        self.generic_visit(node)
        match node:
            case ast.Await():
                return node.value
            case ast.AsyncFor():
                return ast.For(**vars(node))
            case ast.AsyncWith():
                return ast.With(**vars(node))
            case ast.comprehension():
                return ast.comprehension(node.target, node.iter, node.ifs, is_async=0)
            case ast.ListComp() | ast.SetComp():
                return ast.GeneratorExp(node.elt, node.generators)
            case ast.DictComp():
                return ast.GeneratorExp(ast.Tuple([node.key, node.value], ast.Load()), node.generators)
        return node


def run_statements_for(path: Path, *wanted: str) -> ModuleType:
    """Run the statements of a notebook that the names in `wanted` need, and return them as a module.

    The module becomes `__main__`, as in Jupyter. So a run can resume here from checkpoints that the notebook's kernel
    has written, and the other way round. Raises: LoadError that names the cell.
    """
    cells = dict(_code_cells(path))
    statements = [Statement(cell, tree) for cell, source in cells.items() for tree in _parse_cell(cell, source).body]
    chosen = _needed_statements(statements, set(wanted))
    module = ModuleType("__main__", f"The notebook {path.name}.")
    sys.modules["__main__"] = module
    for statement in chosen:
        # Let tracebacks and `inspect` find the cell's text. An entry is (size, time of change, lines, name). Without
        # a time, linecache never compares the entry with a file, so the size does not matter.
        lines = cells[statement.cell].splitlines(keepends=True)
        linecache.cache[statement.cell] = (1, None, lines, statement.cell)
        exec(_compile_statement(statement), vars(module))  # noqa: S102 - the user has named this notebook to run
    assigned_names = [name for statement in statements for name in statement.binds if name != "*"]
    for name in wanted:
        if not hasattr(module, name):
            raise LoadError(f"{path} does not define {name!r}; {suggest(name, assigned_names)}")
    return module


def _code_cells(path: Path) -> Iterator[tuple[str, str]]:
    """Yield the name and source of each code cell."""
    try:
        cells = json.loads(path.read_text(encoding="utf-8"))["cells"]
        kinds_and_sources = [(cell["cell_type"], "".join(cell["source"])) for cell in cells]
    except (ValueError, KeyError, TypeError) as error:
        raise LoadError(f"{path} is not a notebook of format 4: {error!r}") from None
    for number, (kind, source) in enumerate(kinds_and_sources, 1):
        if kind == "code" and not source.lstrip().startswith("%%"):  # a cell magic may not be Python at all
            yield f"cell {number} of {path.name}", source


def _parse_cell(cell: str, source: str) -> ast.Module:
    """Parse a cell, without its magics if it has any, because those are not Python."""
    try:
        return ast.parse(source, cell)
    except SyntaxError:
        pass
    try:
        return ast.parse("\n".join(map(_without_magic, source.split("\n"))), cell)
    except SyntaxError as error:
        raise LoadError(f"{cell}, line {error.lineno}: {error.msg}") from None


def _without_magic(line: str) -> str:
    """Replace IPython's syntax in a line by Python that does nothing, so that line numbers stay the same."""
    return _ASSIGNED_MAGIC.sub(r"\1\2= None", _MAGIC.sub(r"\1pass", line))


def _needed_statements(statements: list[Statement], wanted: set[str]) -> list[Statement]:
    """Return the statements that the names in `wanted` depend on, directly or not, in the notebook's order."""
    last_assignment = max((index for index, each in enumerate(statements) if each.binds & wanted), default=-1)
    candidates = statements[: last_assignment + 1]
    needed_names = set(wanted)
    chosen: set[int] = set()
    while True:
        needed = {index for index, each in enumerate(candidates) if _is_needed(each, needed_names)}
        if needed == chosen:
            return [candidates[index] for index in sorted(chosen)]
        chosen = needed
        for index in chosen:
            needed_names |= candidates[index].reads


def _is_needed(statement: Statement, names: set[str]) -> bool:
    if _is_always_needed(statement.tree) or "*" in statement.binds:
        return True
    return bool((statement.binds | statement.changes) & names)


def _is_always_needed(tree: ast.stmt) -> bool:
    """Return whether the statement is always needed.

    That is so if it defines a Config, which nodes may use without naming it, or if it changes `sys.path`.
    """
    if isinstance(tree, ast.ClassDef):
        return any(ast.unparse(base).endswith("Config") for base in tree.bases)
    return not isinstance(tree, ast.FunctionDef | ast.AsyncFunctionDef) and "sys.path." in ast.unparse(tree)


def _compile_statement(statement: Statement) -> CodeType:
    try:
        return compile(ast.Module([statement.tree], []), statement.cell, "exec", dont_inherit=True)
    except SyntaxError as error:
        raise LoadError(
            f"{statement.cell}, line {error.lineno}: {error.msg}; the graph needs this, and only a kernel can run it"
        ) from None


def _global_names(scope: symtable.SymbolTable) -> set[str]:
    """Return the global names that a function or class uses, also in those nested in it."""
    own = {each.get_name() for each in scope.get_symbols() if each.is_global()}
    return own.union(*map(_global_names, scope.get_children()))


def _changed_names(tree: ast.AST) -> Iterator[str]:
    """Yield the `x` of each `x.f()`, `x.y = …` and `x[0] = …` in a statement, but not inside functions or classes."""
    match tree:
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef() | ast.Lambda():
            return
        case ast.Expr(value=ast.Call(func=ast.Attribute() as target)):
            yield from _root_name(target)
        case ast.Attribute(ctx=ast.Store()) | ast.Subscript(ctx=ast.Store() | ast.Del()):
            yield from _root_name(tree)
    for child in ast.iter_child_nodes(tree):
        yield from _changed_names(child)


def _root_name(target: ast.AST) -> Iterator[str]:
    """Yield the `x` of `x.a[0].b`, or nothing if the expression does not begin with a name."""
    while isinstance(target, ast.Attribute | ast.Subscript):
        target = target.value
    if isinstance(target, ast.Name):
        yield target.id
