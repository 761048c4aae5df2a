"""Show the functions of a node as they are written, for the console's tab Code and for GET /code.

The texts leave the process, so secrets are masked as in a profile. The graph alone answers, so no shard is asked.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from textwrap import dedent
from types import CodeType
from typing import TYPE_CHECKING

from streamweave_lab.engine.profiling.sources import source_of
from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.settings import code_without_passwords, secret_lines_in, setting_text
from streamweave_lab.engine.resuming.replacing.notebook_edits import code_in_use
from streamweave_lab.graph.code.definitions import has_code, names_assigned_by
from streamweave_lab.graph.code.find_source import Written, find_source, first_line_of, has_values
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, owner_of

if TYPE_CHECKING:
    from concurrent.futures import Future

    from streamweave_lab.config.secrets import Secrets
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.engine.lifecycle import Lifecycle
    from streamweave_lab.graph.code.read_definition import Definition
    from streamweave_lab.graph.graph import Graph

MOST_PIECES = 20
MOST_LINES = 300
MOST_CHARACTERS = 20_000
_CUT = f"Only its first {MOST_LINES} lines and {MOST_CHARACTERS:,} characters are shown."
_NO_SOURCE = "Python has not kept its source, as for code that came from the standard input or from exec."
_BUILT_IN = "It is built in, compiled or generated, so it has no source to show."
_CHANGED = "Its file has changed since it was loaded, so the code that this run executes cannot be shown."


@dataclass(frozen=True)
class CodePiece:
    """One function, class or expression."""

    name: str
    """That of the function or class, after that of the argument if it was given by keyword."""
    text: str = ""
    """With secrets masked. It is empty if `note` says why there is none."""
    note: str = ""
    file: str = ""
    """Such as "shop.py" or "cell [3]"; empty for an expression."""
    line: int = 0
    """The number of the first line."""


@dataclass(frozen=True)
class NodeCode:
    """The code of one node."""

    pieces: tuple[CodePiece, ...]
    """At most 20: each function that it was given, followed by the user's functions that this calls."""
    left_out: int = 0


@dataclass(frozen=True)
class CodeQuestion(NodeQuestion[NodeCode]):
    """The functions and expressions that a node executes, and where they are defined. Secrets are masked."""

    name = "code"
    answer_type = NodeCode
    is_quick = True

    def from_graph(self, graph: Graph, lifecycle: Lifecycle, secrets: Secrets) -> NodeCode:
        """Answer from the graph of a run."""
        pieces = list(dict.fromkeys(self._pieces(graph, lifecycle, secrets)))
        return NodeCode(tuple(pieces[:MOST_PIECES]), len(pieces[MOST_PIECES:]))

    def answer_at_once(self, run: Execution) -> Future[NodeCode]:
        """Return the answer as a future that is already done. Any thread may call this."""
        return outcome_of(lambda: self.from_graph(run.graph, run.lifecycle, run.secrets))

    async def answer(self, run: Execution) -> NodeCode:
        """Return the same as `answer_at_once`."""
        return self.answer_at_once(run).result()

    def _pieces(self, graph: Graph, lifecycle: Lifecycle, secrets: Secrets) -> Iterator[CodePiece]:
        node, definitions = graph[self.node], code_in_use(lifecycle, self.node)
        positional, keywords = node._arguments
        for argument, value in [*(("", each) for each in (type(node), *positional)), *keywords.items()]:
            # After the end, a global name may stand for code that the run has never called.
            used = definitions.reachable_from(value, follow_globals=not lifecycle.over)
            written = _written_pieces(used, argument, secrets)
            yield from written
            text = partial(setting_text, argument, secrets=secrets, depth=2 if graph.redact is show_item else 0)
            if isinstance(value, partial) and value.keywords:
                yield CodePiece("Given by partial", text(value.keywords))
            if written or value is type(node) or argument == "config":
                continue
            if callable(value) and expression_of(value) is None and origin_of(type(value).__module__) != "package":
                yield CodePiece(_titled(argument, text(value)), note=_BUILT_IN)
            elif has_code(value):
                yield CodePiece(argument or "expression", *_cut(text(value)))


def _written_pieces(used: list[Definition], argument: str, secrets: Secrets) -> list[CodePiece]:
    """Return a piece for each function, and one for all methods of a class."""
    state = names_assigned_by(used)
    classes = {each.subject.__qualname__: vars(each.subject) for each in used if isinstance(each.subject, type)}
    pieces: dict[object, CodePiece] = {}
    for each in used:
        code = each.code or each.subject
        if not isinstance(code, CodeType) or not _is_shown(code, is_given=each is used[0]):
            continue
        file, lines = source_of(code.co_filename)
        owner = code.co_qualname.rpartition(".")[0]
        name = owner if owner in classes else code.co_qualname
        key = code.co_filename, name if owner in classes else code
        title = _titled("" if pieces else argument, name.rpartition("<locals>.")[2].strip("<>"))
        found = find_source(each, "".join(lines))
        attributes = {name: value for name, value in classes.get(owner, {}).items() if name not in state}
        if found is None or not has_values(found, attributes):
            pieces[key] = CodePiece(title, "", _CHANGED if lines else _NO_SOURCE, file, code.co_firstlineno)
        elif key not in pieces:
            pieces[key] = CodePiece(title, *_cut(_masked(found, lines, secrets)), file, first_line_of(found))
    return list(pieces.values())


def _is_shown(code: CodeType, *, is_given: bool) -> bool:
    """Leave out this package's code; and Python's wrappers and the methods of dataclasses, unless they were given."""
    owner = owner_of(code.co_filename)
    if is_given:
        return owner is not CodeOwner.PACKAGE
    # Under `python -c`, generated methods have the same file name as the user's program.
    return owner in (CodeOwner.USER, CodeOwner.THIRD_PARTY) and code.co_filename != "<string>"


def _masked(found: Written, lines: list[str], secrets: Secrets) -> str:
    first = first_line_of(found)
    own = lines[first - 1 : found.end_lineno]
    if isinstance(found, ast.expr):  # it shares its lines with other code
        indent = own[0].removesuffix(own[0].lstrip())
        own = f"{indent}{ast.get_source_segment(''.join(lines), found)}".splitlines(keepends=True)
    # Line by line at first, so that the numbers of the lines stay right.
    text = code_without_passwords("".join(map(secrets.hide, own)), {n - first for n in secret_lines_in(found, lines)})
    return dedent(secrets.hide(text)).rstrip()


def _cut(text: str) -> tuple[str, str]:
    """Return as much of the text as is shown, and a note if that is not all."""
    shown = "\n".join(text.split("\n")[:MOST_LINES])[:MOST_CHARACTERS]
    return shown, "" if shown == text else _CUT


def _titled(argument: str, name: str) -> str:
    return f"{argument}={name}" if argument else name
