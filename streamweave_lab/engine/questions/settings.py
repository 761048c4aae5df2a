"""Describe the arguments of a node as short texts, for the console's settings of a node and for GET /arguments.

The texts leave the process, so they must show no secret, no password and none of a source's data. Therefore only values
of known types are written out; of any other object only the class is named. Other modules use `setting_text` and
`code_without_passwords` for the same purpose.

The answer also lists the fields of the run's configuration that the node uses: those of `sw.setting` in its
expressions, and a guess from the names that appear in its code.
"""

from __future__ import annotations

import ast
import re
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, fields, is_dataclass
from datetime import date, timedelta
from enum import Enum
from functools import lru_cache, partial
from itertools import islice
from numbers import Number
from pathlib import PurePath
from types import FunctionType, MemberDescriptorType, MethodType
from typing import TYPE_CHECKING, Any

from pydantic import SecretBytes, SecretStr

from streamweave_lab.config.secrets import MASK, Secrets
from streamweave_lab.config.tuning_form import argument_text
from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.code.find_source import defaults_in
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.fields.settings import settings_of as declared_settings
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.masking.undeclared_secrets import TELLING_WORDS, holds_secret, may_be_secret
from streamweave_lab.helpers.showing import LONGEST, cut_to, show
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.helpers.typehints import signature_of
from streamweave_lab.operators.function_base import FunctionNode
from streamweave_lab.operators.windows.folds.folds import Fold

if TYPE_CHECKING:
    from concurrent.futures import Future

    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.graph import Graph

_ASSIGNED_SECRET = re.compile(rf"((?:{TELLING_WORDS})\w*[\"']?\s*[=:]).+", re.IGNORECASE | re.DOTALL)
"""A word such as "password" or "token" with "=" or ":" (group 1), and all that follows."""
_URL_USER = re.compile(r"(?<=://).*@", re.DOTALL)
_URL_QUERY = re.compile(r"(://[^?#]*[?#]).+", re.DOTALL)
_AMBIGUOUS_URL = re.compile(r"://[^?#]*[?#].*@", re.DOTALL)
"""A URL with a "?" in its password, or an "@" in its query."""
_STRING_OR_COMMENT = re.compile(
    r"""(?P<open>(?P<long>\"{3}|'{3})|["'])(?P<text>(?:\\[\s\S]|(?!(?P=open))(?(long)[\s\S]|.))*+)(?P<close>(?P=open)?)"""
    r"|\#(?P<comment>.*)"
)
"""In code: a text in quotes, whose end may be in a line that is not given, or a comment."""
_FIELD = re.compile(r"""(?<=[\w\])]\[)(["'])[\w-]+\1\]""")
"""The name of a field that is read, as in row["token"]."""
_LIKE_A_KEY = re.compile(r"(?<![A-Za-z\d])(?=[A-Za-z]*+\d)(?=\d*+[A-Za-z])[A-Za-z\d]{20,}")
_MAX_ELEMENTS = 12
"""Of a larger collection, only the size is shown."""
_MAX_TEXT_LENGTH = 2000
"""A longer text is probably data, and only its type is shown."""
_DATA_ARGUMENT = "items"
"""The argument in which a source such as Replay has its data."""


@dataclass(frozen=True)
class NodeSettings:
    """The settings of one node."""

    arguments: dict[str, str]
    """The arguments of its class that it keeps under their own names, except those that are None."""
    fields: tuple[str, ...]
    """The dotted names of the fields of the configuration that its code names."""
    tunable: dict[str, str | None] = field(default_factory=dict)
    """The arguments that can be tuned, with their values in the code. `Status.tunable` has the present ones."""


@dataclass(frozen=True)
class SettingsQuestion(NodeQuestion[NodeSettings]):
    """What a node was made with. The graph alone answers this, so it needs no running node and no shard."""

    name = "arguments"  # its route over HTTP
    answer_type = NodeSettings
    is_quick = True  # a client waits only briefly for the answer, and also asks a run that has ended

    def from_graph(self, graph: Graph, config: Config | None, secrets: Secrets) -> NodeSettings:
        """Answer from the graph of a run, its configuration and the secrets that must be masked."""
        config_fields = () if config is None else config.provenance()  # its keys are the dotted names of all fields
        has_own_redact = graph.redact is not show_item  # `show_item` is the default
        return settings_of(graph[self.node], config_fields, secrets, redacts=has_own_redact)

    def answer_at_once(self, run: Execution) -> Future[NodeSettings]:
        """Return the answer as a future that is already done. Any thread may call this."""
        return outcome_of(lambda: self.from_graph(run.graph, run.config, run.secrets))

    async def answer(self, run: Execution) -> NodeSettings:
        """Return the same as `answer_at_once`."""
        return self.answer_at_once(run).result()


def settings_of(node: Node, config_fields: Iterable[str], secrets: Secrets, *, redacts: bool) -> NodeSettings:
    """Return the settings of a node of a graph.

    `redacts` says that the graph has a `redact` function of its own. Collections then show only their size.
    """
    arguments = _arguments_of(node)
    texts = {}
    for name, value in arguments.items():
        depth = 0 if redacts or name == _DATA_ARGUMENT else 2  # how many levels of collections are shown
        try:
            text = setting_text(name, value, secrets, depth)
        except user_failure():
            text = type(value).__name__
        texts[name] = cut_to(text, LONGEST)
    names_in_code = {name for each in _possible_config_readers(node, arguments) for name in _names_used_by(each)}
    in_expressions = {each.name for each in declared_settings(node)}
    used_fields = tuple(
        name for name in config_fields if name in in_expressions or names_in_code.issuperset(name.split("."))
    )
    tunable = {name: argument_text(name, value) for name, value in node._tunable_arguments().items()}
    return NodeSettings(texts, used_fields, tunable)


# --- The arguments of a node ---


def _arguments_of(node: Node) -> dict[str, Any]:
    """Find the values of the constructor's parameters in the attributes of the same names. No property is called."""
    arguments: dict[str, Any] = {}
    node_class: type = type(node)
    for name in _parameter_names(node_class):
        # A node keeps its argument config=, which is a class, as `config_type`.
        attributes = ("config_type",) if name == "config" else (f"_{name}", name)
        for attribute in attributes:
            is_slot = isinstance(getattr(node_class, attribute, None), MemberDescriptorType)
            value = getattr(node, attribute, None) if is_slot else vars(node).get(attribute)
            if value is not None:
                arguments[name] = value
    made_with = getattr(node, "made_with", None)  # by this method a node may name arguments itself
    if callable(made_with):
        with suppress(Exception):  # a user's method may need what `opened` sets up
            declared = {name: value for name, value in made_with().items() if value is not None}
            arguments = declared | arguments
    return arguments


@lru_cache(maxsize=128)
def _parameter_names(node_class: type) -> tuple[str, ...]:
    """Return the names of the parameters of a class, and of its bases, to which it may pass some on."""
    inits = [vars(base).get("__init__") for base in node_class.__mro__]
    names = [name for init in inits if isinstance(init, FunctionType) for name in signature_of(init).parameters]
    return tuple(name for name in dict.fromkeys(names) if name not in ("self", "name"))


# --- Values as text ---


def setting_text(name: str, value: Any, secrets: Secrets, depth: int) -> str:
    """Write the value of the argument or attribute `name`, with `depth` levels of its collections.

    Of an unknown object only the class is shown, because its `repr` may have a password.
    """
    class_name = type(value).__name__
    if isinstance(value, SecretStr | SecretBytes) or may_be_secret(name, value):
        return MASK
    if isinstance(value, str | PurePath) and name != _DATA_ARGUMENT and len(str(value)) <= _MAX_TEXT_LENGTH:
        text = _without_passwords(secrets.hide(str(value)))
        return MASK if holds_secret(text) else show(text)  # such as a private key, or the address of a webhook
    if value is None or isinstance(value, Number | range | date | timedelta | Enum):
        return secrets.hide(show(value))
    if isinstance(value, Fold):  # an aggregate such as sw.mean("temp"), or several of them
        of = f"({setting_text(name, value.of, secrets, depth)})" if value.of else ""
        return setting_text(name, value.parts, secrets, depth) if value.parts else f"sw.{value.name or 'Fold'}{of}"
    if (expression := expression_of(value)) is not None:  # such as sw.col("temp") > 30
        # Its constants may be secrets, or values of items. If `names_of` finds that it only picks fields, it has none.
        may_show_constants = depth > 0 and not any(map(may_be_secret, expression.fields))
        if may_show_constants or names_of(value):
            return _without_passwords(secrets.hide(repr(expression)))
        settings = (f"the setting {each.name}" for each in expression._settings)
        return f"an expression of {', '.join(dict.fromkeys([*expression.fields, *settings]))}"
    if callable(value):
        function = value.func if isinstance(value, partial) else value
        return str(getattr(function, "__name__", class_name)).strip("<>")
    # This package's own dataclasses, such as window sizes, are written out even at depth 0.
    if is_dataclass(value) and (depth or type(value).__module__.startswith("streamweave_lab.")):
        field_values = {each.name: getattr(value, each.name) for each in fields(value) if each.repr}
        return f"{class_name}({_pairs_text(field_values, secrets, depth)})"
    if isinstance(value, dict | list | tuple | set | frozenset | deque):
        return _collection_text(value, secrets, depth)
    return class_name


def _collection_text(collection: Any, secrets: Secrets, depth: int) -> str:
    class_name = type(collection).__name__
    if not depth or len(collection) > _MAX_ELEMENTS:
        return f"{class_name} of {len(collection):,}"
    if isinstance(collection, dict):
        return f"{{{_pairs_text(collection, secrets, depth)}}}"
    if hasattr(collection, "_asdict"):  # a named tuple
        return f"{class_name}({_pairs_text(collection._asdict(), secrets, depth)})"
    # An element may be named by the one before it, as in ("Authorization", …) or ["--password", …].
    texts = []
    name = ""
    for element in collection:
        texts.append(setting_text(name, element, secrets, depth - 1))
        name = element if isinstance(element, str) else ""
    return f"[{', '.join(texts)}]"


def _pairs_text(values: Mapping[Any, Any], secrets: Secrets, depth: int) -> str:
    """Return a text such as "a=1, b=2"."""
    pairs = []
    for key, value in islice(values.items(), _MAX_ELEMENTS):
        name = setting_text("", key, secrets, depth=0).strip("'")
        pairs.append(f"{name}={setting_text(name, value, secrets, max(0, depth - 1))}")
    return ", ".join(pairs)


def _without_passwords(text: str) -> str:
    """Mask the user and the query of a URL, and whatever follows a word such as `password=`."""
    if _AMBIGUOUS_URL.search(text):
        scheme = text.partition("://")[0].rpartition(" ")[2]
        return f"{scheme}://{MASK}"
    text = _URL_USER.sub(f"{MASK}@", text)
    text = _URL_QUERY.sub(rf"\1{MASK}", text)
    return _ASSIGNED_SECRET.sub(rf"\1{MASK}", text)


def code_without_passwords(code: str, secret_lines: Collection[int] = ()) -> str:
    """Mask the passwords in the strings and comments of some lines of code. The lines stay as many.

    Strings and comments are masked entirely in a line that has a word such as `token`, and in the `secret_lines`,
    which are counted from 0.
    """
    lines = code.split("\n")
    hidden = {*secret_lines, *(number for number, line in enumerate(lines) if _names_a_secret(line))}

    def masked(match: re.Match[str]) -> str:
        text = match["text"] or match["comment"] or ""
        is_hidden = code.count("\n", 0, match.start()) in hidden and not _FIELD.match(code, match.start())
        is_hidden = is_hidden or "PRIVATE KEY" in text
        parts = (
            MASK if is_hidden and part else _without_passwords(_LIKE_A_KEY.sub(MASK, part)) for part in text.split("\n")
        )
        return (match["open"] or "#") + "\n".join(parts) + (match["close"] or "")

    return _STRING_OR_COMMENT.sub(masked, code)


def secret_lines_in(tree: ast.AST, lines: Sequence[str]) -> set[int]:
    """Return the numbers of the lines, from 1, of each statement, argument or entry whose first line names a secret."""
    spans = [
        (start.lineno, end.end_lineno) for each in ast.walk(tree) for start, end in _spans_in(each) if start and end
    ]
    return {n for first, last in set(spans) if _names_a_secret(lines[first - 1]) for n in range(first, last + 1)}


def _spans_in(node: Any) -> Iterable[tuple[Any, Any]]:
    """Return the first and the last node of each thing in which a name may stand lines before its value."""
    if isinstance(node, ast.Dict):
        return zip(node.keys, node.values, strict=True)
    if isinstance(node, ast.arguments):
        return defaults_in(node)
    is_simple_statement = isinstance(node, ast.stmt) and not {"body", "cases"} & {*node._fields}
    return [(node, node)] if is_simple_statement or isinstance(node, ast.expr | ast.keyword) else []


def _names_a_secret(line: str) -> bool:
    return bool(re.search(f"{TELLING_WORDS}|bearer", line, re.IGNORECASE))


# --- The fields of the configuration that a node uses ---


def _possible_config_readers(node: Node, arguments: Mapping[str, Any]) -> list[Any]:
    """Return a node's arguments and the members of its user's classes; nothing if it gets no configuration."""
    node_class = type(node)
    overrides_configure = node_class.configure not in (Node.configure, FunctionNode.configure)
    if not overrides_configure and getattr(node, "config_type", None) is None:
        return []
    user_classes = [
        base for base in node_class.__mro__ if not base.__module__.startswith(("streamweave_lab.", "typing"))
    ]
    return [*arguments.values(), *(member for base in user_classes for member in vars(base).values())]


def _names_used_by(function: Any, depth: int = 2) -> Iterator[str]:
    """Yield the names in the code of a function, and in that of the global functions that it calls, `depth` deep."""
    if isinstance(function, partial):
        function = function.func
    if isinstance(function, MethodType):
        function = function.__func__
    if isinstance(function, FunctionType):
        for name in {name for code in with_inner(function.__code__) for name in code.co_names}:
            yield name
            if depth:
                yield from _names_used_by(function.__globals__.get(name), depth - 1)
