"""Describe what a node was made with, for people: without secrets, passwords, or the data of a source."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, fields, is_dataclass
from datetime import date, timedelta
from enum import Enum
from functools import lru_cache, partial
from itertools import islice
from numbers import Number
from pathlib import PurePath
from types import CodeType, FunctionType, MemberDescriptorType, MethodType
from typing import TYPE_CHECKING, Any

from pydantic import SecretBytes, SecretStr

from streamweave_lab.config.secrets import MASK, Secrets
from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.items.redaction import TELLING_WORDS, is_secret_name, show_item
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.function_base import FunctionNode
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.showing import LONGEST, show
from streamweave_lab.threads import outcome_of
from streamweave_lab.typehints import signature_of

if TYPE_CHECKING:
    from concurrent.futures import Future

    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.graph import Graph

_ASSIGNED = re.compile(rf"((?:{TELLING_WORDS})\w*[\"']?\s*[=:]).+", re.IGNORECASE | re.DOTALL)
_USER = re.compile(r"(?<=://).*@", re.DOTALL)
_QUERY = re.compile(r"(://[^?#]*[?#]).+", re.DOTALL)
_AMBIGUOUS = re.compile(r"://[^?#]*[?#].*@", re.DOTALL)
"""A URL with a "?" in its password, or an "@" in its query."""
_IN_CODE = re.compile(r"""(\"{3}|'{3}|["'])(?:\\.|(?!\1).)*(?:\1|$)|#.*""")
"""A text in quotes, which may go on in the next line, or a comment."""
_MOST_ELEMENTS = 12
_LONGEST_TEXT = 2000


@dataclass(frozen=True)
class NodeSettings:
    """The settings of one node."""

    arguments: dict[str, str]
    """The arguments of its class that it keeps under their own names, except those that are None."""
    fields: tuple[str, ...]
    """The dotted names of the fields of the configuration that its code names."""


@dataclass(frozen=True)
class SettingsQuestion(NodeQuestion[NodeSettings]):
    """What a node was made with. The graph alone answers this, so it needs no running node and no shard."""

    name = "arguments"
    answer_type = NodeSettings
    is_quick = True

    def from_graph(self, graph: Graph, config: Config | None, secrets: Secrets) -> NodeSettings:
        """Answer from the graph of a run, its configuration and the secrets that must be masked."""
        config_fields = () if config is None else config.provenance()
        return settings_of(graph[self.node], config_fields, secrets, redacts=graph.redact is not show_item)

    def answer_at_once(self, run: Execution) -> Future[NodeSettings]:
        """Answer in any thread."""
        return outcome_of(lambda: self.from_graph(run.graph, run.config, run.secrets))

    async def answer(self, run: Execution) -> NodeSettings:
        """Return the same as `answer_at_once`."""
        return self.answer_at_once(run).result()


def settings_of(node: Node, config_fields: Iterable[str], secrets: Secrets, *, redacts: bool) -> NodeSettings:
    """Return the settings of a node as it was drawn. If the graph `redacts`, collections show only their size."""
    given = _arguments(node)
    shown = {}
    for name, value in given.items():
        try:
            text = setting_text(name, value, secrets, 0 if redacts or name == "items" else 2)
        except user_failure():
            text = type(value).__name__
        shown[name] = text if len(text) <= LONGEST else f"{text[: LONGEST - 1]}…"
    names = {name for function in _configured(node, given) for name in _names(function)}
    return NodeSettings(shown, tuple(field for field in config_fields if names.issuperset(field.split("."))))


def _arguments(node: Node) -> dict[str, Any]:
    found: dict[str, Any] = {}
    kind: type = type(node)
    for name in _parameters(kind):
        for attribute in ("config_type",) if name == "config" else (f"_{name}", name):
            is_slot = isinstance(getattr(kind, attribute, None), MemberDescriptorType)
            value = getattr(node, attribute, None) if is_slot else vars(node).get(attribute)
            if value is not None:
                found[name] = value
    if callable(made_with := getattr(node, "made_with", None)):
        with suppress(Exception):  # a user's method may need what `opened` sets up
            found = {name: value for name, value in made_with().items() if value is not None} | found
    return found


@lru_cache(maxsize=128)
def _parameters(kind: type) -> tuple[str, ...]:
    """Return the names of the arguments of a class, and of its bases, to which it may pass some on."""
    makers = [maker for base in kind.__mro__ if isinstance(maker := vars(base).get("__init__"), FunctionType)]
    names = dict.fromkeys(name for maker in makers for name in signature_of(maker).parameters)
    return tuple(name for name in names if name not in ("self", "name"))


def setting_text(name: str, value: Any, secrets: Secrets, depth: int) -> str:
    """Write a value. Of an unknown object only the class is shown, because its `repr` may have a password."""
    kind = type(value).__name__
    if isinstance(value, SecretStr | SecretBytes) or is_secret_name(name):
        return MASK
    if isinstance(value, str | PurePath) and name != "items" and len(str(value)) <= _LONGEST_TEXT:
        return show(_without_passwords(secrets.hide(str(value))))
    if value is None or isinstance(value, Number | range | date | timedelta | Enum):
        return secrets.hide(show(value))
    if isinstance(value, Fold):
        return setting_text(name, value.parts, secrets, depth) if value.parts else f"sw.{value.name or 'Fold'}"
    if (expression := expression_of(value)) is not None:  # its constants may be secrets, or values of items
        whole = _without_passwords(secrets.hide(repr(expression)))
        shows_constants = depth and not any(map(is_secret_name, expression.fields))
        return whole if shows_constants or names_of(value) else f"an expression of {', '.join(expression.fields)}"
    if callable(value):
        return str(getattr(value.func if isinstance(value, partial) else value, "__name__", kind)).strip("<>")
    if is_dataclass(value) and (depth or type(value).__module__.startswith("streamweave_lab.")):
        named = {each.name: getattr(value, each.name) for each in fields(value) if each.repr}
        return f"{kind}({_named(named, secrets, depth)})"
    if isinstance(value, dict | list | tuple | set | frozenset | deque):
        return _collection(value, secrets, depth)
    return kind


def _collection(value: Any, secrets: Secrets, depth: int) -> str:
    if not depth or len(value) > _MOST_ELEMENTS:
        return f"{type(value).__name__} of {len(value):,}"
    if isinstance(value, dict):
        return f"{{{_named(value, secrets, depth)}}}"
    if hasattr(value, "_asdict"):
        return f"{type(value).__name__}({_named(value._asdict(), secrets, depth)})"
    # An element may be named by the one before it, as in ("Authorization", …) or ["--password", …].
    names = ["", *(each if isinstance(each, str) else "" for each in value)]
    return (
        f"[{', '.join(setting_text(name, each, secrets, depth - 1) for name, each in zip(names, value, strict=False))}]"
    )


def _named(values: Mapping[Any, Any], secrets: Secrets, depth: int) -> str:
    named = (
        (setting_text("", key, secrets, 0).strip("'"), each) for key, each in islice(values.items(), _MOST_ELEMENTS)
    )
    return ", ".join(f"{name}={setting_text(name, each, secrets, max(0, depth - 1))}" for name, each in named)


def _without_passwords(text: str) -> str:
    """Mask the user and the query of a URL, and whatever follows a word such as `password=`."""
    if _AMBIGUOUS.search(text):
        return f"{text.partition('://')[0].rpartition(' ')[2]}://{MASK}"
    return _ASSIGNED.sub(rf"\1{MASK}", _QUERY.sub(rf"\1{MASK}", _USER.sub(f"{MASK}@", text)))


def code_without_passwords(line: str) -> str:
    """Mask the texts in a line of code if it has a word such as `token`, and else the passwords in them."""
    names_a_secret = is_secret_name(line) or "bearer" in line.lower()
    return _IN_CODE.sub(lambda found: f'"{MASK}"' if names_a_secret else _without_passwords(found[0]), line)


def _configured(node: Node, arguments: Mapping[str, Any]) -> list[Any]:
    """Return the functions that may be given the configuration."""
    kind = type(node)
    if kind.configure in (Node.configure, FunctionNode.configure) and getattr(node, "config_type", None) is None:
        return []
    classes = [base for base in kind.__mro__ if not base.__module__.startswith(("streamweave_lab.", "typing"))]
    return [*arguments.values(), *(method for base in classes for method in vars(base).values())]


def _names(function: Any, depth: int = 2) -> Iterator[str]:
    """Yield the names in the code of a function, and in that of the functions of its module that it calls."""
    function = function.func if isinstance(function, partial) else function
    function = function.__func__ if isinstance(function, MethodType) else function
    if isinstance(function, FunctionType):
        for name in set(_names_in(function.__code__)):
            yield name
            if depth:
                yield from _names(function.__globals__.get(name), depth - 1)


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names_in(constant)
