"""Write the Python with which a user starts a failed run's graph again, in the names of their notebook.

A node keeps the function with which it was made. So after a correction it is not enough to start the same graph: the
failed node and the graph must be made again. The lines for that are the user's own. `noting_start` remembers which
cell has called `start`, and `StartLines` picks from that cell and earlier ones the assignments that led to the graph.
"""

from __future__ import annotations

import ast
import os
import re
import sys
import warnings
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import wraps
from itertools import count
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar

from streamweave_lab.engine.any_run import AnyRun
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import ClosedPath
from streamweave_lab.helpers.extras import optional
from streamweave_lab.helpers.installation import PACKAGE
from streamweave_lab.helpers.masking.undeclared_secrets import TELLING_WORDS
from streamweave_lab.helpers.platforms.hosts import cells_until, reruns_cells, variables
from streamweave_lab.helpers.showing import json_literal

if TYPE_CHECKING:
    from streamweave_lab.engine.base_run import BaseRun

P = ParamSpec("P")
R = TypeVar("R", bound="BaseRun")

_DEFAULTS = {"host": "loop", "at_end": "close", "record": True, "go_back": True, "allow_changed": False}
_ATTRIBUTES = {"config": "config", "store": "store", "cluster": "scheduler"}
"""Where a run has the value of an option, for values that have no variable and cannot be written out."""
_MAY_HAVE_SECRET = re.compile(rf"""://\S*[@?]|(?:{TELLING_WORDS})\w*["']?\s*[=:]\s*\w?["']""", re.IGNORECASE)
"""Finds a URL with a login or a query, and a text that is given under a name such as `password`."""


@dataclass(frozen=True)
class StartCall:
    """How `Graph.start` was called."""

    options: Mapping[str, Any] = field(default_factory=dict)
    """The arguments that a later start repeats."""
    cells: tuple[str, ...] = ()
    """The notebook's cells until then. The last one has made the call; there are none if a function has."""
    line: int = 0
    """The line of the call in that cell."""


def noting_start(start: Callable[P, R]) -> Callable[P, R]:
    """Decorate the function to which `Graph.start` passes its graph, configuration and options."""

    @wraps(start)
    def start_and_note(*args: P.args, **options: P.kwargs) -> R:
        given = {"config": args[1], **options, "resume": None, "replace": None}
        repeated = {name: value for name, value in given.items() if value not in (None, _DEFAULTS.get(name))}
        caller, cells = sys._getframe(2), []
        with optional("quoting cells after a failure"):
            cells = cells_until(caller)
        run = start(*args, **options)
        run._start = StartCall(repeated, tuple(cells), caller.f_lineno)
        return run

    return start_and_note


class StartLines:
    """The code that starts the graph of one run again. `node` is the one that has failed, or ""."""

    def __init__(self, run: BaseRun, node: str, *, resumes: bool) -> None:
        self._run, self._node, self._resumes = run, node, resumes
        self._start = run._start or StartCall()
        usual = {"run": run, "sw": sys.modules[PACKAGE]}
        self._variables: dict[str, Any] = dict(variables() or usual)
        self._sw = self._name_of(sys.modules[PACKAGE]) or f'__import__("{PACKAGE}")'
        self._new_run = self._name_of(run) or _unused("run", self._variables)
        self.run = self._name_of(run) or f"{self._sw}.runs()[{json_literal(run.name)}]"
        """An expression for the run."""
        self.graph = self._name_of(run.graph) or f"{self.run}.graph"
        """An expression for its graph."""
        self.started = self._started_expression() or self.graph
        """The same, if possible as the user's start has it."""

    def start(self, graph: str) -> str:
        """Return the statement that starts the graph with this expression, with the options that the run had."""
        options = ["resume=True"] if self._resumes else []
        options += [f"{name}={self._option(name, value)}" for name, value in self._start.options.items()]
        return f"{self._new_run} = {graph}.start({', '.join(options)})"

    def drawn_again(self, corrected_cell: str) -> str | None:
        """Return the user's statements that make the failed node and the graph, and a start; None if they are unknown.

        Those of `corrected_cell` are left out. The user runs that cell again, and a copy would undo the correction.
        """
        graph = self._started_expression()
        if graph is None:
            return None
        cells, lines = self._start.cells, [self.start(graph)]
        wanted = self._parts_in(graph)
        for cell in reversed(cells):
            for statement in reversed(_statements(cell) if wanted else []):
                has_run_before = cell is not cells[-1] or (statement.end_lineno or 0) < self._start.line
                match statement:
                    case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, ast.expr() as value):
                        if has_run_before and name in wanted:
                            wanted.remove(name)
                            if cell.strip() != corrected_cell.strip():
                                lines.insert(0, ast.get_source_segment(cell, statement) or "")
                                wanted |= self._parts_in(ast.unparse(value))
        return self._if_safe("\n".join(lines))

    def setting_aside(self) -> tuple[str, str | None]:
        """Return lines that let the failed node go on past bad items, and the sink for these; None if it drops them."""
        graph, node, lines = self._name_of(self._run.graph), json_literal(self._node), ""
        if reruns_cells():  # only the cell that has made the graph may assign to its variable
            graph = self.started
        elif graph is None:  # with a variable, the lines for the next failure can draw this graph too
            graph = _unused("graph", self._variables)
            lines += f"{graph} = {self.started}\n"
        elif not self._resumes and self._started_expression() == graph:  # a source may be used up, as a generator is
            lines = (self.drawn_again("") or "").removesuffix(self.start(graph))
        sink, addition = None, f'supervise={{{node}: "skip"}}'
        if "error" in self._run.graph[self._node].outputs:
            sink = _unused("set_aside", self._run.graph.nodes)
            addition = f'{graph}[{node}].error >> {self._sw}.DeadLetters("{sink}")'
        extended = f"{graph}.extended({addition})"
        lines += self.start(extended) if reruns_cells() else f"{graph} = {extended}\n{self.start(graph)}"
        return lines, sink and f'{self._new_run}["{sink}"]'

    def _started_expression(self) -> str | None:
        """Return what stands before `.start(…)` in the user's call; None if it cannot be used again."""
        for cell in self._start.cells[-1:]:
            for statement in _statements(cell):
                graph = _started_by(statement)
                if graph and statement.lineno <= self._start.line <= (statement.end_lineno or 0):
                    return self._if_safe(ast.get_source_segment(cell, graph) or "")
        return None

    def _parts_in(self, code: str) -> set[str]:
        """Return the variables in `code` that have a graph, a path or the failed node."""
        values = {name: self._variables.get(name) for name in _names_in(code)}
        return {
            name
            for name, value in values.items()
            if isinstance(value, Graph | ClosedPath) or (isinstance(value, Node) and value.name == self._node)
        }

    def _if_safe(self, code: str) -> str | None:
        """Return the user's code, unless it is incomplete, may have a secret, or takes the old graph from a run."""
        takes_from_run = any(
            isinstance(self._variables.get(name), AnyRun) for name in re.findall(r"(\w+)\.graph\b", code)
        )
        return code if _statements(code) and not takes_from_run and not self._may_have_secret(code) else None

    def _may_have_secret(self, text: str) -> bool:
        return bool(_MAY_HAVE_SECRET.search(text)) or self._run._parts.secrets.hide(text) != text

    def _option(self, name: str, value: Any) -> str:
        """Return an expression for the value of an option: a number, the user's variable, a text, or the run's own."""
        if isinstance(value, int | float):
            return repr(value).replace("inf", 'float("inf")')
        if variable := self._name_of(value):
            return variable
        text = os.fspath(value) if isinstance(value, os.PathLike) else value
        if name not in _ATTRIBUTES or (isinstance(text, str) and not self._may_have_secret(text)):
            return json_literal(text)
        return f"{self.run}.{_ATTRIBUTES[name]}"

    def _name_of(self, value: object) -> str | None:
        """Return the user's first variable that has this very object. IPython's own begin with an underscore."""
        return next((name for name, each in self._variables.items() if each is value and name[0] != "_"), None)


def starts_a_run(cell: str) -> bool:
    """Return whether a cell calls `start` outside its functions. Run as it is, it may discard what a run has kept."""
    return any(map(_started_by, _statements(cell)))


def _started_by(statement: ast.stmt) -> ast.expr | None:
    """Return the expression `x` of a statement such as `run = x.start()` or `await x.start().done()`."""
    part = getattr(statement, "value", None)
    while isinstance(part, ast.Await | ast.Call | ast.Attribute):
        if isinstance(part, ast.Attribute) and part.attr == "start":
            return part.value
        part = part.func if isinstance(part, ast.Call) else part.value
    return None


def _statements(code: str) -> list[ast.stmt]:
    """Return the outermost statements of some code; none if it is not Python."""
    with suppress(SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):  # the cell has warned already
        return ast.parse(code).body
    return []


def _names_in(code: str) -> set[str]:
    return {part.id for statement in _statements(code) for part in ast.walk(statement) if isinstance(part, ast.Name)}


def _unused(name: str, taken: Mapping[str, object]) -> str:
    """Return `name`, or if that is taken, the first of `name_2`, `name_3`, … that is not."""
    numbered = (f"{name}_{number}" for number in count(2))
    return next(each for each in numbered if each not in taken) if name in taken else name
