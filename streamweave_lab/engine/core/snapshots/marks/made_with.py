"""Refuse to resume state that was made with other arguments: a sum must not continue as a count.

A node that keeps state returns from `made_with()` the arguments that give the state its meaning, such as its key and
its aggregate (a `Fold`). `marks_of` describes them as text for the snapshot's `marks`, its dictionary of metadata. At a
resume, `changes` compares the saved descriptions with those of today. State that was saved without any is accepted.

For a function, a fingerprint of its code is saved too, and shows whether it was edited. Earlier releases know only the
descriptions and must still read ours, so do not change how anything is described.
"""

from __future__ import annotations

import re
from ast import literal_eval
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from dis import get_instructions
from functools import partial
from types import CodeType, FunctionType, MethodType
from typing import Any, NamedTuple

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.views import check_views
from streamweave_lab.engine.core.snapshots.unread import FAILED
from streamweave_lab.errors import StateError
from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.code.definitions import fingerprint_of_function
from streamweave_lab.graph.code.instructions import PYTHON, closure_of, constants_of, with_inner
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.state.class_names import with_first_names

MARK = "made_with"
"""The key of the descriptions in a snapshot's `marks`, and the name of the node's method."""

_CODE = "marks of code"
"""The key of the functions' fingerprints among the descriptions. No argument has this name."""

_LAMBDA = "lambda"
_OPERATORS = frozenset(("BINARY_OP", "COMPARE_OP", "UNARY_INVERT", "UNARY_NEGATIVE", "UNARY_NOT"))
_NUMBER = re.compile(r"(?<![\w.])\d+(\.\d+)?(e[+-]?\d+)?(?![\w.])")
"""A number that is not part of a name."""
_TEXT = r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*\""""
"""A string literal."""
_NAMED_KIND = re.compile(rf"({_TEXT}): (sw\.\w+(?:\[\d+\])?)")
"""One of several aggregates, as `_describe` writes it."""
_WORD = re.compile(rf"{_TEXT}|[\w.+-]+|[^\s,]")
"""A string literal, a name or number, or a single other character."""
_SET = re.compile(rf"{_TEXT}|\{{(?P<members>(?:{_TEXT}|[^{{}}:'\"])*)\}}")
"""A set literal, with its members as a group; or a string literal, so that braces in it are skipped."""
_CUT_SET = re.compile(rf"\{{(?!(?:{_TEXT}|\w+): )[^{{}}]*?(?:…|, \.\.\.\}})\)*")
"""A set literal that was shortened with an ellipsis."""
_INCOMPLETE = re.compile(r"\blambda\b|…|\.\.\.")
"""A lambda or an ellipsis. A description with one can stay the same although the function has changed."""


@dataclass(frozen=True)
class ChangedArgument:
    """An argument of a node that differs from the one with which its state was made."""

    node: str
    argument: str
    was: str
    now: str
    may_fit: bool
    """Whether only a function has changed. Its author knows whether the new one means the same."""
    is_view: bool = False
    """Whether the node takes or sends the changes of a table."""

    def __str__(self) -> str:
        now = "whose code has changed" if self.now == self.was else f"which is now {self.now}"
        change = f"{self.node}: its state was made with {self.argument}={self.was}, {now}"
        start_anew = "give the node another name and pass allow_changed=True to start it without state"
        if self.is_view:  # it would take back rows that it never had
            start_anew = "start without resume= to build the view from all rows again"
        elif self.argument.endswith("]"):  # one of several aggregates, as `_fold_parts` names them
            start_anew = "give the aggregate another name to start only it without state"
        if self.may_fit:
            return (
                f"{change}; if both give the same results, pass allow_changed=True to continue; otherwise {start_anew}"
            )
        return f"{change}; restore the old argument to continue, or {start_anew}"


def marks_of(node: Node) -> dict[str, Any]:
    """Return what to save with the state of `node`, as plain data; nothing if the node does not say."""
    made_with = getattr(node, MARK, None)
    arguments = made_with() if callable(made_with) else {}
    if not arguments or not isinstance(arguments, Mapping):  # a method of this name may be for something else
        return {}
    arguments = {**arguments, **dict(_fold_parts(arguments))}
    described = {name: list(_describe(value)) for name, value in arguments.items()}
    code = {
        name: fingerprint_of_function(f) for name, value in arguments.items() if (f := _function_in(value)) is not None
    }
    return {MARK: {"python": PYTHON, **described, _CODE: code}}


def _fold_parts(arguments: Mapping[str, object]) -> Iterator[tuple[str, object]]:
    """Yield each of several aggregates as an argument of its own, so that their functions are compared one by one."""
    for argument, value in arguments.items():
        if isinstance(value, Fold) and value.parts:
            yield from ((f"{argument}[{name!r}]", part) for name, part in value.parts.items())


def changes(graph: Graph, kept: Mapping[str, NodeSnapshot]) -> Iterator[ChangedArgument]:
    """Yield each argument in `graph` that differs from the one with which the state in `kept` was made."""
    for name, entry in kept.items():
        before: dict[str, Any] = entry.marks.get(MARK, {})
        if not before or entry.state is None:
            continue
        now = marks_of(graph[name]).get(MARK, {})
        is_view = bool(changes_into(graph[name]) or declared_facts(graph[name]).changes)
        same_python = before["python"] == PYTHON
        fingerprints = before.get(_CODE, {}) if same_python else {}  # they differ between versions of Python
        for argument in sorted(before.keys() & now.keys() - {"python", _CODE}):
            was = _Described(*before[argument])
            is_now = _Described(*now[argument])
            is_same_kind = _with_sorted_sets(was.kind) == _with_sorted_sets(is_now.kind)
            is_edited = argument in fingerprints and fingerprints[argument] != now[_CODE].get(argument)
            if not is_same_kind or not was.is_same_function(is_now, same_python=same_python, is_edited=is_edited):
                yield ChangedArgument(name, argument, str(was), str(is_now), may_fit=is_same_kind, is_view=is_view)


def aggregate_kinds(described: Mapping[str, Any], argument: str) -> dict[str, str]:
    """Return the kinds of an argument's named aggregates, by name and in order; nothing if it is something else."""
    kind = described.get(argument, [""])[0]
    return {literal_eval(name): each for name, each in _NAMED_KIND.findall(kind)} if kind.startswith("{") else {}


def check_made_with(graph: Graph, kept: Mapping[str, NodeSnapshot], *, allow_changed: bool) -> None:
    """Refuse state that was made with other arguments.

    With `allow_changed` another function is accepted, because it may mean the same; another aggregate is not. The node
    that has failed needs no option, as its function must be corrected. Raises: StateError with each change.
    """
    check_views(graph, kept, allow_changed=allow_changed)
    allowed = {name for name, each in kept.items() if allow_changed or FAILED in each.marks}
    if refused := [str(change) for change in changes(graph, kept) if not (change.may_fit and change.node in allowed)]:
        raise StateError("; ".join(refused))


class _Described(NamedTuple):
    """A normalised description of an argument, for comparison."""

    kind: str
    """The value itself, or the kind of a fold; "" for a function."""
    function: str = ""
    """The name of a function, with the texts that it was made with, such as the field in `by("city")`."""
    code: str | None = None
    """The names, constants and operators that a function uses; None if that is not known."""

    def is_same_function(self, other: _Described, *, same_python: bool, is_edited: bool) -> bool:
        """Return whether both may be the same function, with corrected code or another name.

        `is_edited` says that the fingerprints of their code differ. The code of a lambda looks different in each
        version of Python, so it can only be compared within one version.
        """
        has_same_name = _with_sorted_sets(self.function) == _with_sorted_sets(other.function)
        if self.code is None or other.code is None:  # there is no code to compare, so the names must decide
            hides_an_edit = is_edited and _INCOMPLETE.search(self.function)
            return has_same_name and not hides_an_edit
        if has_same_name and not self.function.startswith(_LAMBDA):
            return True  # a function that keeps its name may be corrected
        # What remains is a lambda or a renamed function. Its code must be the same, as far as that can be told.
        if not same_python:
            return True
        return not is_edited and _words(self.code) == _words(other.code)

    def __str__(self) -> str:
        function = f"{self.function}({self.code})" if self.function == _LAMBDA and self.code else self.function
        if self.kind and function:
            return f"{self.kind}({function})"
        return self.kind or function


def _with_sorted_sets(described: str) -> str:
    """Return a description in which the order of sets plays no part, because it differs from process to process.

    A set that was shortened for display loses all its members, because each process cuts off other ones.
    """

    def sort(match: re.Match[str]) -> str:
        if match["members"] is None:  # a quoted text, which stays as it is
            return match[0]
        members = sorted(_WORD.findall(match["members"]))
        return "{" + " ".join(members) + "}"

    return _SET.sub(sort, _CUT_SET.sub("{…}", described))


def _words(code: str) -> list[str]:
    """Return the words of described code, sorted, so that the order within its sets plays no part."""
    return sorted(_WORD.findall(_with_sorted_sets(code)))


def _function_in(value: object) -> object:
    """Return the user's function that an argument is, or that its fold has; None if there is none."""
    if isinstance(value, Fold):
        if value.parts:
            return None
        # Only built-in folds have a name, and their function is `of`, as in `sw.sum(of)`.
        return value.of if value.name else value.step
    return value if callable(value) else None


def _describe(value: object) -> _Described:
    """Return the description of one argument."""
    if isinstance(value, Fold):
        if value.parts:
            kinds = (f"{name!r}: {_describe(part).kind}" for name, part in value.parts.items())
            return _Described(f"{{{', '.join(kinds)}}}")
        if value.name and value.of:
            places = f"[{value.places}]" if value.places else ""
            return _Described(f"sw.{value.name}{places}", *_describe_function(value.of))
        if value.name:
            return _Described(f"sw.{value.name}")
        return _Described("sw.Fold", *_describe_function(value.step))
    if callable(value):
        return _Described("", *_describe_function(value))
    if isinstance(value, str):
        return _Described(value)
    return _Described(_NUMBER.sub(lambda number: f"{float(number[0]):.15g}", _shown(value)))  # 60 is the same as 60.0


def _describe_function(f: Any) -> tuple[str, str | None]:
    """Return the name of a function, and a summary of its code if that can be seen."""
    if (expression := expression_of(f)) is not None:  # it was made from field names or `sw.col`
        return repr(expression), None
    if isinstance(f, partial):
        bound = [
            _describe_function(value)[0] if callable(value) else _shown(value)
            for value in (*f.args, *f.keywords.values())
        ]
        return f"{_describe_function(f.func)[0]}({', '.join(bound)})", None
    if isinstance(f, MethodType):
        return f"{type(f.__self__).__name__}.{f.__name__}", None
    if not isinstance(f, FunctionType):
        name = getattr(f, "__name__", None)
        if isinstance(name, str):
            return name, None
        # Such as operator.itemgetter("city"). The `repr` of other objects contains their address.
        if type(f).__module__ == "operator":
            return show(f), None
        return type(f).__name__, None
    # The texts in its closure and defaults tell apart the functions of one factory, such as `by("city")`.
    cells = closure_of(f).values()
    texts = {show(value) for value in (*cells, *(f.__defaults__ or ())) if isinstance(value, str)}
    name = _LAMBDA if f.__name__ == "<lambda>" else f.__name__
    if texts and name != _LAMBDA:
        name += f"({', '.join(sorted(texts))})"
    return name, ", ".join(sorted({*texts, *_code_words(f.__code__)} - {show(f.__doc__)}))


def _shown(value: object) -> str:
    """Return the `repr` of a value, which stays the same when one of this package's classes in it moves."""
    return with_first_names(show(value))


def _code_words(outer: CodeType) -> Iterator[str]:
    """Yield the names, constants and operators that the code uses."""
    for code in with_inner(outer):
        yield from code.co_names
        for step in get_instructions(code):
            if step.opname in _OPERATORS:
                yield step.argrepr or step.opname.partition("_")[2].lower()
        yield from (show(each) for each in constants_of(code) if each is not None and not isinstance(each, CodeType))
