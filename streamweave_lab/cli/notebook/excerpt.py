"""Choose the statements of a notebook that its graph needs, and run only those.

The others start runs, wait, draw and write files, which would do harm in a service. A statement is needed if it assigns
a name that the graph uses, or visibly changes the value of such a name, and comes no later than the graph itself. The
names that a needed statement reads are then needed too, until nothing is added.

That misses some statements, such as a call that fills a table. No rule finds them all, so whatever is left out is
named, and the user decides with the tags of cells.
"""

from __future__ import annotations

import ast
import linecache
import sys
from collections.abc import Collection, Iterable
from copy import deepcopy
from itertools import takewhile
from pathlib import Path
from types import ModuleType

from streamweave_lab.cli.errors import LoadError, suggest
from streamweave_lab.cli.notebook.cells import EXCLUDE, read_statements
from streamweave_lab.cli.notebook.runs import Runs, called, receiver
from streamweave_lab.cli.notebook.statements import Statement

_DISPLAY = "def display(*values, **options): ...  # a service shows nothing"


class Excerpt:
    """The statements for the graph `name` and for `other_names`. With the name "", the notebook must have one graph.

    Raises: LoadError.
    """

    def __init__(self, path: Path, name: str, *other_names: str) -> None:
        self.path = path
        self.statements = list(read_statements(path))
        self.runs = Runs(self.statements, name)
        self.name = self._variable_of_graph(name)
        self.runs = Runs(self.statements, self.name)  # the graph may have a statement of its own now
        self.imported = {name for each in self.statements if isinstance(each.tree, ast.Import) for name in each.binds}
        wanted = {self.name, *other_names}
        assigning = [index for index, each in enumerate(self.statements) if each.binds & wanted]
        end = max(assigning, default=len(self.statements) - 1)  # else it comes from `import *`
        tagged = [each for each in self.statements if each.is_included and each not in self.runs.about_runs]
        tagged = [each for each in tagged if not self.runs.only_looks(each)]
        self.kept = self._needed(wanted, end, tagged)
        self.names = wanted.union(*(each.reads for each in self.kept))
        """The names that the graph uses."""
        starts = [each for each in self.statements[end:] if self._starts_graph(each)]
        self.start = starts[-1] if starts else None
        """The last statement that starts the graph."""
        if "display" in self.names - self.runs.assigned:  # a kernel has it without an import
            self.statements.insert(0, Statement(self.statements[0].cell, ast.parse(_DISPLAY).body[0], _DISPLAY))
            self.kept = {self.statements[0]: None} | self.kept
        self.module = ModuleType("__main__", f"The notebook {path.name}.")

    @property
    def left_out(self) -> list[Statement]:
        """The statements that must be named, because the results may differ without them."""
        others = (each for each in self.statements if each not in self.kept)
        # The functions of an earlier run may have changed a variable.
        earlier_runs = {*takewhile(lambda each: each is not self.start, self.runs.starts)}
        return [
            each for each in others if not self.runs.only_looks(each) or each.binds & self.names or each in earlier_runs
        ]

    def run(self) -> ModuleType:
        """Run the kept statements, and return them as a module.

        It becomes `__main__`, as in Jupyter. So a run can resume here from checkpoints that the notebook's kernel has
        written, and the other way round. Raises: LoadError that names the cell; whatever the statements raise.
        """
        sys.modules["__main__"] = self.module
        self._execute(self.kept)
        return self.module

    def given_config(self) -> object:
        """Return the configuration or path with which the notebook starts the graph, or None. Call `run` first."""
        if self.start is None:
            return None
        call = self.runs.starts[self.start]
        for value in (*call.args, *(each.value for each in call.keywords if each.arg == "config")):
            statement = _assignment(self.start, "__config__", value)
            needed = self._needed(statement.reads, self.statements.index(self.start) - 1)
            self._execute([*(each for each in needed if each not in self.kept), statement])
        return vars(self.module).get("__config__")

    def _variable_of_graph(self, name: str) -> str:
        """Return the variable of the graph. One that has none gets a statement that assigns it to `graph`."""
        graphs, assigned = self.runs.graphs, self.runs.assigned
        if any(name in each.binds and each not in self.runs.about_runs for each in self.statements):
            return name
        if len(graphs) == 1 and name in ("", "graph"):
            [name] = graphs
        if not name:
            raise LoadError(
                f"say which graph of the notebook: {self.path}:NAME; {suggest('', graphs or sorted(assigned))}"
            )
        statement, made = graphs.get(name, (None, None))
        if statement is None or made is None:
            if assigned.isdisjoint((name, "*")):
                raise LoadError(f"{self.path} does not define {name!r}; {suggest(name, [*graphs, *sorted(assigned)])}")
            return name
        variable = "graph_" if "graph" in assigned else "graph"
        text = ast.unparse(deepcopy(statement.tree, {id(made): ast.Name(variable)}))  # the memo replaces that node
        rest = Statement(statement.cell, ast.increment_lineno(ast.parse(text).body[0], made.lineno - 1), text)
        index = self.statements.index(statement)
        self.statements[index : index + 1] = [_assignment(statement, variable, made), rest]
        return variable

    def _starts_graph(self, statement: Statement) -> bool:
        """Return whether a statement starts the graph once. A loop may start it with many configurations."""
        call = self.runs.starts.get(statement)
        if call is None or called(call) == "trace" or hasattr(statement.tree, "body"):
            return False
        return ast.unparse(receiver(call) or call).partition("(")[0] == self.name

    def _needed(self, wanted: set[str], end: int, tagged: Collection[Statement] = ()) -> dict[Statement, None]:
        """Return, in the notebook's order, the `tagged` statements and what they and the names in `wanted` need.

        `end` is the index of the last statement that may assign or change those names.
        """
        chosen = set(tagged)
        while True:
            before = len(chosen)
            all_names = wanted.union(*(each.reads for each in chosen))
            read_below: set[str] = set()  # by a chosen statement, without being assigned again on the way
            for index, each in reversed(list(enumerate(self.statements))):
                if index == end:
                    read_below |= wanted.union(*(other.reads_later for other in chosen))
                if each in self.runs.about_runs or each.awaits:
                    is_needed = self._gives_results(each, read_below)
                elif index > end:
                    is_needed = bool((each.binds | each.changes) & read_below)
                else:
                    is_needed = each.is_always_needed or bool((each.binds | each.changes) & all_names)
                if is_needed or each in chosen:
                    chosen.add(each)
                    all_names |= each.reads
                    read_below = (read_below - each.binds) | each.reads
            if len(chosen) == before:
                return dict.fromkeys(each for each in self.statements if each in chosen)

    def _gives_results(self, statement: Statement, names: set[str]) -> bool:
        """Return whether one of `names` is made from an earlier run. That must be over: only a kernel has live runs."""
        is_live = statement in self.runs.starts and called(self.runs.starts[statement]) == "start"
        changed = statement.changes - self.imported - self.runs.graph_names
        return not is_live and bool((statement.binds | changed) & names)

    def _execute(self, statements: Iterable[Statement]) -> None:
        futures = [each.tree for each in self.kept if each.is_future_import]
        for statement in statements:
            try:
                code = compile(ast.Module([*futures, statement.tree], []), statement.cell, "exec", dont_inherit=True)
            except SyntaxError as error:
                raise LoadError(
                    f"{statement.cell}, line {error.lineno}: {error.msg}; the graph needs this, and only a kernel can "
                    f"run it; write it without await, or give the cell the tag {EXCLUDE}"
                ) from None
            exec(code, vars(self.module))  # noqa: S102 - the user has named this notebook to run


def _assignment(within: Statement, name: str, value: ast.expr) -> Statement:
    """Return a statement that assigns an expression of another statement to `name`."""
    tree = ast.fix_missing_locations(ast.copy_location(ast.Assign([ast.Name(name, ast.Store())], value), value))
    source = ast.get_source_segment("".join(linecache.getlines(within.cell)), value) or ""
    # A chain of calls on several lines is valid only inside the brackets that were around it.
    text = f"({source})" if any(line.lstrip().startswith(".") for line in source.splitlines()) else source
    return Statement(within.cell, tree, f"{name} = {text}", value.lineno)
