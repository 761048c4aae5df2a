"""Write the TypeScript types of what Python sends to the browser. Run `python -m tests.typescript`.

It knows only the few kinds of annotation that messages use, and raises for any other. Going through JSON Schema would
lose which class extends which, and need a second tool to read it.
"""

from __future__ import annotations

import ast
import inspect
import json
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import fields, is_dataclass
from itertools import pairwise
from pathlib import Path
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NotRequired, Union, get_args, get_origin, get_type_hints

from pydantic import BaseModel
from typing_extensions import is_typeddict

from streamweave_lab.engine.previewing.answer import Preview
from streamweave_lab.engine.questions.code import NodeCode
from streamweave_lab.engine.questions.going_back import GoingBack, Places
from streamweave_lab.jupyter import messages
from streamweave_lab.jupyter.lab import runs
from streamweave_lab.operators.dead_letters.groups import Letters
from streamweave_lab.status.data.hot_keys import HotKeys
from streamweave_lab.status.lateness.answer import Lateness
from streamweave_lab.status.node_contents import NodeContents
from streamweave_lab.status.profile import Profile
from streamweave_lab.status.signals.latency import LatencyStep

COMMAND = "python -m tests.typescript"
ROOT = Path(__file__).parent.parent
FILES: dict[str, tuple[type, ...]] = {
    "frontend/src/console/run/generated.ts": (
        messages.Topology,
        messages.FeedMessage,
        messages.Shard,
        messages.TimelineAnswer,
        messages.Visit,
    ),
    "frontend/src/console/run/generated_answers.ts": (
        HotKeys,
        LatencyStep,
        Lateness,
        NodeCode,
        NodeContents,
        Profile,
        Letters,
        Places,
        GoingBack,
        Preview,
    ),
    "frontend/lab/src/generated.ts": (runs.PanelRow,),
}
"""By file: the classes that it declares, together with all that they refer to."""

_SIMPLE = {str: "string", int: "number", float: "number", bool: "boolean", NoneType: "null", object: "unknown"}
_WIDTH = 120


class Module:
    """The interfaces for some TypedDicts, NamedTuples, dataclasses or pydantic models."""

    def __init__(self, *roots: type) -> None:
        self._classes: list[type] = list(roots)

    def text(self) -> str:
        """Return the content of the file."""
        interfaces = [self._interface(each) for each in self._classes]  # the list grows meanwhile
        return "\n".join([f"// Generated from Python by `{COMMAND}`. Do not edit.\n", *interfaces])

    def _interface(self, cls: type) -> str:
        hints = get_type_hints(cls, include_extras=True)
        bases = [each for each in getattr(cls, "__orig_bases__", cls.__bases__) if _field_names(each)]
        inherited = {name for base in bases for name in _field_names(base)}
        extends = f" extends {', '.join(map(self._type, bases))}" if bases else ""
        notes = dict(_field_notes(cls))
        lines = [*_comment(cls.__doc__, ""), f"export interface {cls.__name__}{extends} {{"]
        for name in _field_names(cls):
            if name not in inherited:
                is_optional = get_origin(hints[name]) is NotRequired or name in getattr(cls, "__optional_keys__", ())
                lines += _comment(notes.get(name), "  ")
                lines.append(f"  {name}{'?' if is_optional else ''}: {self._type(hints[name])};")
        return "\n".join([*lines, "}\n"])

    def _type(self, hint: Any) -> str:
        origin, arguments = get_origin(hint), get_args(hint)
        if origin in (messages.Plain, NotRequired, Annotated):
            return self._type(arguments[0])
        if origin is Literal:
            return " | ".join(map(json.dumps, arguments))
        if origin in (Union, UnionType):
            return " | ".join(dict.fromkeys(map(self._type, arguments)))
        if origin in (dict, Mapping):
            return f"Record<string, {self._type(arguments[1])}>"
        if origin in (list, Sequence) or (origin is tuple and arguments[-1] is ...):
            item = self._type(arguments[0])
            return f"({item})[]" if " | " in item else f"{item}[]"
        if origin is tuple:
            return f"[{', '.join(map(self._type, arguments))}]"
        if hint is Any:
            return "unknown"
        return _SIMPLE.get(hint) or self._named(hint)

    def _named(self, cls: type) -> str:
        if not _field_names(cls):
            raise TypeError(f"{cls!r} has no form in TypeScript")
        if cls not in self._classes:
            if any(each.__name__ == cls.__name__ for each in self._classes):  # TypeScript would merge them silently
                raise TypeError(f"two classes are named {cls.__name__}")
            self._classes.append(cls)
        return cls.__name__


def _field_names(cls: Any) -> list[str]:
    if is_typeddict(cls) or hasattr(cls, "_fields"):  # or a NamedTuple, which is sent as a dict
        return list(cls.__annotations__)
    if is_dataclass(cls):
        return [each.name for each in fields(cls)]
    return list(cls.model_fields) if cls is not BaseModel and BaseModel in getattr(cls, "__mro__", ()) else []


def _field_notes(cls: type) -> Iterator[tuple[str, str]]:
    """Yield the name and the docstring of each field that has one. Python keeps them only in the source."""
    for each in ast.parse(inspect.getsource(inspect.getmodule(cls) or cls)).body:
        if isinstance(each, ast.ClassDef) and each.name == cls.__name__:
            for pair in pairwise(each.body):
                match pair:
                    case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(note))):
                        yield name, note


def _comment(docstring: str | None, indent: str) -> list[str]:
    """Return the first paragraph of a docstring as the lines of a comment."""
    words = " ".join((docstring or "").split("\n\n")[0].split())
    if len(line := f"{indent}/** {words} */") <= _WIDTH:
        return [line] if words else []
    return [f"{indent}/**", *(f"{indent} * {each}" for each in textwrap.wrap(words, _WIDTH - 5)), f"{indent} */"]


if __name__ == "__main__":
    for path, roots in FILES.items():
        (ROOT / path).write_text(Module(*roots).text(), encoding="utf-8")
