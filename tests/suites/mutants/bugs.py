"""The small bugs that can be planted in a source file. Each is one edit inside a function, and moves no line."""

import ast
import hashlib
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

_OTHER_COMPARISON = {
    ast.Lt: ast.LtE, ast.LtE: ast.Lt, ast.Gt: ast.GtE, ast.GtE: ast.Gt,
    ast.Eq: ast.NotEq, ast.NotEq: ast.Eq, ast.In: ast.NotIn, ast.NotIn: ast.In,
}  # fmt: skip
_OTHER_OPERATOR = {ast.Add: ast.Sub, ast.Sub: ast.Add, ast.Mult: ast.Div, ast.Div: ast.Mult, ast.FloorDiv: ast.Mult}
_OTHER_FUNCTION = {"min": "max", "max": "min", "any": "all", "all": "any"}
_COPIES_AND_ORDERS = {"copy", "deepcopy", "dict", "list", "reversed", "sorted"}
_FUNCTIONS = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass(frozen=True)
class Bug:
    """`old` becomes `new`. The `name` stays the same when other code of the file is edited."""

    name: str
    file: str
    line: int
    statement_line: int
    span: tuple[int, int]
    """The first byte of `old` in the file, and the byte after it."""
    old: str
    new: str

    def plant(self, source: bytes) -> bytes:
        """Return the edited source. The old code stays as a dead branch, so that no line or closure changes."""
        edited = f"if False: {self.old}" if self.new == "pass" else f"(({self.new}) if True else ({self.old}))"
        return source[: self.span[0]] + edited.encode() + source[self.span[1] :]

    def __str__(self) -> str:
        change = "is left out" if self.new == "pass" else f"becomes `{_brief(self.new)}`"
        return f"{self.file}:{self.line} [{self.name}] `{_brief(self.old)}` {change}"


def bugs_in(file: str, source: bytes) -> list[Bug]:
    """Return all bugs that fit into this source."""
    line_starts = [0]
    for line in source.splitlines(keepends=True):
        line_starts.append(line_starts[-1] + len(line))
    bugs, repeats = [], Counter[tuple[str, ...]]()
    for function, statement, node, new in _edits_of_file(ast.parse(source)):
        start = line_starts[node.lineno - 1] + node.col_offset
        end = line_starts[node.end_lineno - 1] + node.end_col_offset
        old = source[start:end].decode()
        edit = (file, function, old, new)
        repeats[edit] += 1
        bugs.append(Bug(_digest(edit, repeats[edit]), file, node.lineno, statement.lineno, (start, end), old, new))
    return bugs


def sample(bugs: Iterable[Bug], count: int, seed: int) -> list[Bug]:
    """Draw by the bugs' names, so that a seed gives nearly the same sample after an edit."""
    return sorted(bugs, key=lambda bug: _digest(seed, bug.name))[:count]


def _edits_of_file(tree: ast.Module) -> Iterator[tuple[str, ast.stmt, ast.stmt | ast.expr, str]]:
    for function in ast.walk(tree):
        if not isinstance(function, _FUNCTIONS):
            continue
        assigned = {argument.arg for argument in ast.walk(function.args) if isinstance(argument, ast.arg)}
        for statement, node in _code_of(function.body):
            if _can_be_left_out(node, assigned):
                yield function.name, statement, node, "pass"
            if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                assigned.add(node.id)
            for part, new in _edits(node):
                yield function.name, statement, part, new


def _code_of(nodes: Iterable[ast.AST], statement: ast.stmt | None = None) -> Iterator[tuple[ast.stmt, ast.AST]]:
    """Yield each node with its statement, but not inner functions, annotations, texts or patterns."""
    for node in nodes:
        if isinstance(node, _FUNCTIONS | ast.ClassDef | ast.JoinedStr | ast.pattern | ast.Assert):
            continue
        around = node if isinstance(node, ast.stmt) else statement
        yield around, node
        annotation = getattr(node, "annotation", None)
        yield from _code_of((child for child in ast.iter_child_nodes(node) if child is not annotation), around)


def _can_be_left_out(node: ast.AST, assigned: set[str]) -> bool:
    """Without its first assignment, a variable would fail in any test. Such a bug would only flatter the tests."""
    match node:
        case ast.Assign(targets=targets):
            names = [name for target in targets for name in ast.walk(target) if isinstance(name, ast.Name)]
            return all(name.id in assigned or isinstance(name.ctx, ast.Load) for name in names)
        case ast.Expr(value=ast.Call() | ast.Await()) | ast.Return(value=None):
            return True
    return isinstance(node, ast.AugAssign | ast.Raise | ast.Delete | ast.Break | ast.Continue)


def _edits(node: ast.AST) -> Iterator[tuple[ast.expr, str]]:
    """Yield an expression in this node, and what it becomes."""
    match node:
        case ast.If(test=test) | ast.IfExp(test=test):
            yield test, _always(False, test)
            yield test, _always(True, test)
        case ast.comprehension(ifs=tests):
            yield from ((test, _always(True, test)) for test in tests)
        case ast.ExceptHandler(type=ast.expr() as caught):
            yield caught, "()"
        case ast.BoolOp(values=values):
            for left_out in values:
                if not _assigns(left_out):
                    yield node, ast.unparse(ast.BoolOp(node.op, [value for value in values if value is not left_out]))
        case ast.Compare(ops=[operator]) if type(operator) in _OTHER_COMPARISON:
            yield node, ast.unparse(ast.Compare(node.left, [_OTHER_COMPARISON[type(operator)]()], node.comparators))
        case ast.BinOp(op=operator) if type(operator) in _OTHER_OPERATOR:
            yield node, ast.unparse(ast.BinOp(node.left, _OTHER_OPERATOR[type(operator)](), node.right))
        case ast.Constant(value=bool(value)):
            yield node, str(not value)
        case ast.Constant(value=int(value) | float(value)):
            yield node, str(value + 1)
        case ast.Call(func=ast.Name(id=name)) if name in _OTHER_FUNCTION:
            yield node, ast.unparse(ast.Call(ast.Name(_OTHER_FUNCTION[name]), node.args, node.keywords))
        case ast.Call(func=ast.Name(id=name), args=[argument]) if name in _COPIES_AND_ORDERS:
            yield node, ast.unparse(argument)
        case ast.Call(func=ast.Attribute(value=original, attr="copy"), args=[]):
            yield node, ast.unparse(original)


def _always(value: bool, test: ast.expr) -> str:
    if not _assigns(test):
        return str(value)
    return f"({ast.unparse(test)}) {'or' if value else 'and'} {value}"


def _assigns(expression: ast.expr) -> bool:
    return any(isinstance(node, ast.NamedExpr) for node in ast.walk(expression))


def _digest(*parts: object) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:10]


def _brief(code: str) -> str:
    line = " ".join(code.split())
    return line if len(line) <= 110 else f"{line[:109]}…"
