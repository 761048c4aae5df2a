"""Find the graphs of a notebook, and the statements that start, await or show their runs. Nothing is run.

A graph is known by the call `Graph(…)`, or by a variable or function that is made with one. So `thread.start()` and
`await fetch()` are ordinary statements. In doubt a statement is ordinary, because those are named if they are left out.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Sequence

from streamweave_lab.cli.notebook.statements import Statement

_STARTING = frozenset(("start", "run_to_end", "trace"))
_LOOKING = _STARTING.union(
    ("done", "drain", "ready", "stop", "suspend", "console", "explain", "status", "plot", "table", "to_pandas"),
    ("to_polars", "display", "head", "len", "print"),
)
"""The calls that start, await or show a run. Any other, such as `configure`, may change its results."""


class Runs:
    """The graphs and runs of one notebook. `wanted` is the name of the graph that the user has asked for."""

    def __init__(self, statements: Sequence[Statement], wanted: str) -> None:
        self.assigned = {name for each in statements for name in each.binds}
        self.graph_names = {"Graph", wanted}
        """The variables that hold a graph, and the functions that make one."""
        self.graphs: dict[str, tuple[Statement, ast.expr | None]] = {}
        """By name: the last statement that makes a graph, and its expression if it has no variable."""
        self.starts: dict[Statement, ast.Call] = {}
        self.about_runs: set[Statement] = set()
        """The statements that start a run, or use one or its results."""
        run_names: set[str] = set()
        for statement in statements:
            for node in statement.nodes:
                if isinstance(node, ast.Call) and called(node) in _STARTING and self._is_graph(receiver(node)):
                    self.starts[statement] = node
            if statement in self.starts or (statement.reads - statement.reads_later) & run_names:
                self.about_runs.add(statement)
            run_names = run_names | statement.binds if statement in self.about_runs else run_names - statement.binds
            self._note_graph(statement)

    def only_looks(self, statement: Statement) -> bool:
        """Return whether a statement only shows a graph, or starts it without options, or awaits or shows a run."""
        start = self.starts.get(statement)
        if start is not None and (start.args or start.keywords):
            return False
        calls = {called(node) for node in statement.nodes if isinstance(node, ast.Call)}
        if isinstance(statement.tree, ast.Expr):
            return calls <= _LOOKING and (statement in self.about_runs or bool(statement.reads & self.graph_names))
        return calls <= _LOOKING and start is not None and not statement.changes

    def _note_graph(self, statement: Statement) -> None:
        match statement.tree:
            case ast.FunctionDef(name=name) if any(
                isinstance(node, ast.Call) and self._is_graph(node) for node in ast.walk(statement.tree)
            ) and not any(
                isinstance(node, ast.Call) and called(node) in _STARTING for node in ast.walk(statement.tree)
            ):
                self.graph_names.add(name)
            case (
                ast.Assign(targets=[ast.Name(id=name)], value=value)
                | ast.AnnAssign(target=ast.Name(id=name), value=value)
            ) if self._is_graph(value):
                self.graph_names.add(name)
                self.graphs[name] = (statement, None)
            case ast.Assign(value=value) | ast.AnnAssign(value=value) | ast.Expr(value=value):
                made = receiver(self.starts[statement]) if statement in self.starts else value
                if isinstance(made, ast.Call) and self._is_graph(made):
                    name = _name_for(made, statement)
                    is_taken = name in self.assigned - statement.binds
                    self.graphs[f"{name}_graph" if is_taken else name] = (statement, made)

    def _is_graph(self, value: ast.expr | None) -> bool:
        if isinstance(value, ast.Call):
            return called(value) in (*self.graph_names, "extended", "from_mermaid")
        return isinstance(value, ast.Name) and value.id in self.graph_names


def called(call: ast.Call) -> str:
    """Return the `f` of `f()` or `x.f()`."""
    return call.func.attr if isinstance(call.func, ast.Attribute) else ast.unparse(call.func)


def receiver(call: ast.Call) -> ast.expr | None:
    """Return the `x` of `x.f()`."""
    return call.func.value if isinstance(call.func, ast.Attribute) else None


def _name_for(made: ast.Call, statement: Statement) -> str:
    """Return how to name a graph that has no variable: by its own name, or else by the variable of its run."""
    if called(made) == "Graph" and made.args and isinstance(made.args[0], ast.Constant):
        return re.sub(r"\W|^(?=\d)", "_", str(made.args[0].value))
    return min(statement.binds, default="graph")
