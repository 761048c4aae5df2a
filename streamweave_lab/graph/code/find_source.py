"""Find the text of a function in its file or cell, but only if that text still gives the code that runs.

A file may have been edited since it was imported. So the text is compiled again, and compared with the function. What
is found is only shown to people, and decides nothing.
"""

from __future__ import annotations
import __future__

import ast
import warnings
from collections.abc import Mapping
from functools import lru_cache
from types import CodeType

from streamweave_lab.graph.code.instructions import instructions_of, with_inner
from streamweave_lab.graph.code.read_definition import Definition, defaults_of

Written = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda | ast.ClassDef | ast.GeneratorExp
"""What has a code object of its own."""
_PLAIN = (str, bytes, int, float, bool)


def find_source(definition: Definition, text: str) -> Written | None:
    """Return the function in `text`, or for a method its class. Return None if the text has other code now."""
    code = definition.code or definition.subject
    try:
        tree, compiled = _compiled(text, code.co_flags & __future__.annotations.compiler_flag)
    except (SyntaxError, ValueError):
        return None
    named = (each for each in compiled if each.co_qualname == code.co_qualname)
    same = [each for each in named if instructions_of(each).digest == instructions_of(code).digest]
    if not same:
        return None
    twin = min(same, key=lambda each: (each.co_firstlineno != code.co_firstlineno, each != code))
    # `walk` goes from the outside in, and the innermost is the right one among lambdas that contain each other.
    found = [each for each in ast.walk(tree) if isinstance(each, Written) and _is_text_of(twin, each)][-1:]
    if not found or not has_values(found[0], defaults_of(definition.subject) if definition.code else {}):
        return None
    return next((each for each in ast.walk(tree) if isinstance(each, ast.ClassDef) and found[0] in each.body), found[0])


def has_values(written: Written, values: Mapping[str, object]) -> bool:
    """Return whether the constants among its defaults or class attributes are these. Bytecode does not have them."""
    given: dict[str, ast.expr | None] = {}
    if isinstance(written, ast.ClassDef):
        given = {ast.unparse(each.target): each.value for each in written.body if isinstance(each, ast.AnnAssign)}
        given |= {ast.unparse(each.targets[0]): each.value for each in written.body if isinstance(each, ast.Assign)}
    elif not isinstance(written, ast.GeneratorExp):
        given = {arg.arg: value for arg, value in defaults_in(written.args)}
    constants = {name: each.value for name, each in given.items() if isinstance(each, ast.Constant)}
    return all(values[name] == value for name, value in constants.items() if type(values.get(name)) in _PLAIN)


def first_line_of(written: Written) -> int:
    """Return the number of its first line, which may be that of a decorator."""
    return written.lineno if isinstance(written, ast.expr) else [*written.decorator_list, written][0].lineno


def defaults_in(args: ast.arguments) -> list[tuple[ast.arg, ast.expr | None]]:
    """Return the parameters that may have a default, with it."""
    last = zip([*args.posonlyargs, *args.args][::-1], args.defaults[::-1], strict=False)
    return [*last, *zip(args.kwonlyargs, args.kw_defaults, strict=True)]


def _is_text_of(code: CodeType, written: Written) -> bool:
    if not isinstance(written, ast.Lambda | ast.GeneratorExp):
        return (written.name, first_line_of(written)) == (code.co_name, code.co_firstlineno)
    # Several may begin in one line, so the place of the last instruction decides.
    body, name = (written.body, "<lambda>") if isinstance(written, ast.Lambda) else (written, "<genexpr>")
    last = max((line or 0, column or 0) for line, _, column, _ in code.co_positions())
    is_inside = (body.lineno, body.col_offset) <= last < (body.end_lineno, body.end_col_offset)
    return is_inside and (name, written.lineno) == (code.co_name, code.co_firstlineno)


@lru_cache(maxsize=4)
def _compiled(text: str, flags: int) -> tuple[ast.Module, list[CodeType]]:
    with warnings.catch_warnings(action="ignore"):  # the user has seen them when the text was first compiled
        tree = ast.parse(text)
        return tree, list(with_inner(compile(tree, "", "exec", flags | ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, True)))
