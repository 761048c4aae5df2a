"""Compare the arguments with which a node's state was made: a sum must not continue as a count.

A node that keeps state returns from `made_with()` the arguments that give the state its meaning. Their descriptions are
saved with the state and compared when a run resumes. State that was saved without them is accepted.

Functions are compared by the marks of their code. Their descriptions are for people, and for earlier releases, which
save no such marks and must still read ours: so do not change how anything is described.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from dis import get_instructions
from functools import partial
from types import CodeType, FunctionType, MethodType
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.errors import StateError
from streamweave_lab.graph.code.definitions import mark_of_function
from streamweave_lab.graph.code.instructions import PYTHON, with_inner
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.showing import show
from streamweave_lab.state.class_names import with_first_names

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import NodeSnapshot
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.node import Node


MARK = "made_with"
"""The key of the descriptions among the marks of a node in a checkpoint."""

_CODE = "marks of code"
"""The key of the marks of functions among the descriptions. No argument has this name."""

_LAMBDA = "lambda"
_OPERATORS = frozenset(("BINARY_OP", "COMPARE_OP", "UNARY_INVERT", "UNARY_NEGATIVE", "UNARY_NOT"))
_NUMBER = re.compile(r"(?<![\w.])\d+(\.\d+)?(e[+-]?\d+)?(?![\w.])")
_TEXT = r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*\""""
_WORD = re.compile(rf"{_TEXT}|[\w.+-]+|[^\s,]")
_SET = re.compile(rf"{_TEXT}|\{{(?P<members>(?:{_TEXT}|[^{{}}:'\"])*)\}}")
_CUT_SET = re.compile(rf"\{{(?!(?:{_TEXT}|\w+): )[^{{}}]*?(?:…|, \.\.\.\}})\)*")
_NOT_TOLD = re.compile(r"\blambda\b|…|\.\.\.")
"""Parts of a description that stand for more than they say."""


@dataclass(frozen=True)
class Change:
    """An argument of a node that differs from the one with which its state was made."""

    node: str
    argument: str
    was: str
    now: str
    may_fit: bool
    """Whether only a function has changed. Its author knows whether the new one means the same."""

    def __str__(self) -> str:
        now = "whose code has changed" if self.now == self.was else f"which is now {self.now}"
        change = f"{self.node}: its state was made with {self.argument}={self.was}, {now}"
        begin = "give the node another name and pass allow_changed=True to start it without state"
        if self.may_fit:
            return f"{change}; if both give the same results, pass allow_changed=True to continue; otherwise {begin}"
        return f"{change}; restore the old argument to continue, or {begin}"


def marks_of(node: Node) -> dict[str, Any]:
    """Return what to save with the state of `node`, as plain data; nothing if the node does not say."""
    made_with = getattr(node, MARK, None)
    arguments = made_with() if callable(made_with) else {}
    if not arguments or not isinstance(arguments, Mapping):  # a method of this name may be for something else
        return {}
    arguments = {**arguments, **dict(_parts_of(arguments))}
    described = {name: list(_described(value)) for name, value in arguments.items()}
    code = {name: mark_of_function(f) for name, value in arguments.items() if (f := _function_in(value)) is not None}
    return {MARK: {"python": PYTHON, **described, _CODE: code}}


def _parts_of(arguments: Mapping[str, object]) -> Iterator[tuple[str, object]]:
    """Yield each of several aggregates as an argument of its own, so that their functions are compared one by one."""
    for argument, value in arguments.items():
        if isinstance(value, Fold) and value.parts:
            yield from ((f"{argument}[{name!r}]", part) for name, part in value.parts.items())


def changes(graph: Graph, kept: Mapping[str, NodeSnapshot]) -> Iterator[Change]:
    """Yield each argument in `graph` that differs from the one with which the state in `kept` was made."""
    for name, each in kept.items():
        before: dict[str, Any] = each.marks.get(MARK, {})
        if not before or each.state is None:
            continue
        now = marks_of(graph[name]).get(MARK, {})
        one_python = before["python"] == PYTHON
        code = before.get(_CODE, {}) if one_python else {}
        for argument in sorted(before.keys() & now.keys() - {"python", _CODE}):
            was, is_now = _Described(*before[argument]), _Described(*now[argument])
            is_same_kind = _in_order(was.kind) == _in_order(is_now.kind)
            is_edited = argument in code and code[argument] != now[_CODE].get(argument)
            if not is_same_kind or not was.is_same_function(is_now, one_python=one_python, is_edited=is_edited):
                yield Change(name, argument, str(was), str(is_now), is_same_kind)


def check_made_with(graph: Graph, kept: Mapping[str, NodeSnapshot], *, allow_changed: bool) -> None:
    """Refuse state that was made with other arguments.

    With `allow_changed` another function is accepted, because it may mean the same; another aggregate is not. Raises:
    StateError with a sentence for each change.
    """
    if refused := [str(change) for change in changes(graph, kept) if not (allow_changed and change.may_fit)]:
        raise StateError("; ".join(refused))


class _Described(NamedTuple):
    """A normalised description of an argument, for comparison."""

    kind: str
    """The value itself, or the kind of a fold; "" for a function."""
    function: str = ""
    """The name of a function, with the texts that it was made with, such as the field in `by("city")`."""
    code: str | None = None
    """The names, constants and operators that a function uses; None if that is not known."""

    def is_same_function(self, other: _Described, *, one_python: bool, is_edited: bool) -> bool:
        """Return whether both may be the same function, with corrected code or another name.

        `is_edited` says that the marks of their code differ. The code of a lambda looks different in each version of
        Python, so it can only be compared within one version.
        """
        has_same_name = _in_order(self.function) == _in_order(other.function)
        if self.code is None or other.code is None:
            return has_same_name and not (is_edited and _NOT_TOLD.search(self.function))
        if has_same_name and not self.function.startswith(_LAMBDA):
            return True
        return not one_python or (not is_edited and _words(self.code) == _words(other.code))

    def __str__(self) -> str:
        function = f"{self.function}({self.code})" if self.function == _LAMBDA and self.code else self.function
        return f"{self.kind}({function})" if self.kind and function else self.kind or function


def _in_order(described: str) -> str:
    """Sort the sets in a description, because each process orders them in another way, and so cuts off others."""

    def sort(found: re.Match[str]) -> str:
        return found[0] if found["members"] is None else f"{{{' '.join(sorted(_WORD.findall(found['members'])))}}}"

    return _SET.sub(sort, _CUT_SET.sub("{…}", described))


def _words(code: str) -> list[str]:
    """Return the parts of described code. Their order depends on that within their sets."""
    return sorted(_WORD.findall(_in_order(code)))


def _function_in(value: object) -> object:
    """Return the user's function that an argument is, or that its fold has; None if there is none."""
    if isinstance(value, Fold):
        return None if value.parts else value.of if value.name else value.step
    return value if callable(value) else None


def _described(value: object) -> _Described:
    if isinstance(value, Fold):
        if value.parts:
            kinds = (f"{name!r}: {_described(part).kind}" for name, part in value.parts.items())
            return _Described(f"{{{', '.join(kinds)}}}")
        if value.name:
            return _Described(f"sw.{value.name}", *(_function(value.of) if value.of else ()))
        return _Described("sw.Fold", *_function(value.step))
    if callable(value):
        return _Described("", *_function(value))
    if isinstance(value, str):
        return _Described(value)
    return _Described(_NUMBER.sub(lambda number: f"{float(number[0]):.15g}", _shown(value)))  # 60 is the same as 60.0


def _function(f: Any) -> tuple[str, str | None]:
    """Return the name of a function, and its code if that can be seen."""
    if (expression := expression_of(f)) is not None:
        return repr(expression), None
    if isinstance(f, partial):
        given = [_function(value)[0] if callable(value) else _shown(value) for value in (*f.args, *f.keywords.values())]
        return f"{_function(f.func)[0]}({', '.join(given)})", None
    if isinstance(f, MethodType):
        return f"{type(f.__self__).__name__}.{f.__name__}", None
    if not isinstance(f, FunctionType):
        name = getattr(f, "__name__", None)
        if isinstance(name, str):
            return name, None
        # Such as operator.itemgetter("city"). The `repr` of other objects contains their address.
        return show(f) if type(f).__module__ == "operator" else type(f).__name__, None
    cells = [cell.cell_contents for cell in f.__closure__ or () if _is_full(cell)]
    texts = {show(value) for value in (*cells, *(f.__defaults__ or ())) if isinstance(value, str)}
    name = _LAMBDA if f.__name__ == "<lambda>" else f.__name__
    if texts and name != _LAMBDA:
        name += f"({', '.join(sorted(texts))})"
    return name, ", ".join(sorted({*texts, *_parts(f.__code__)} - {show(f.__doc__)}))


def _shown(value: object) -> str:
    """Return the `repr` of a value, which stays the same when one of this package's classes in it moves."""
    return with_first_names(show(value))


def _parts(outer: CodeType) -> Iterator[str]:
    """Yield the names, constants and operators that the code uses."""
    for code in with_inner(outer):
        yield from code.co_names
        for step in get_instructions(code):
            if step.opname in _OPERATORS:
                yield step.argrepr or step.opname.partition("_")[2].lower()
        yield from (show(each) for each in code.co_consts if each is not None and not isinstance(each, CodeType))


def _is_full(cell: Any) -> bool:
    try:
        cell.cell_contents  # noqa: B018 - raises where nothing was assigned yet
    except ValueError:
        return False
    return True


__all__ = ["Change", "changes", "check_made_with", "marks_of"]
