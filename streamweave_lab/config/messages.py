"""Describe the problems of a configuration in sentences that a user can act on.

`describe_errors` rewrites the errors of pydantic's validation. A sentence has the field's dotted name, its value, the
rule that it breaks, its source, and a hint if there is one:

    limit = -1: must be greater than 0, in plant.toml

No sentence may show a secret. A "leaf" is a field with a value, as opposed to a section, which is a nested model.
Problems travel as plain texts in `ConfigError.problems`. Two subclasses of `str` mark the problems that are not the
fault of the values, so that a command can report these differently. A third carries the name of the
field, so that a form can show the problem beside its input.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping
from difflib import get_close_matches
from typing import Any

from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails

from streamweave_lab.config.aliases import dotted_name
from streamweave_lab.config.fields import Leaf, leaves
from streamweave_lab.config.hints import value_hint
from streamweave_lab.config.secrets import MASK, revealed
from streamweave_lab.helpers.showing import cut_to, show


class ExternalProblem(str):
    """A sentence about a file or secret that cannot be read. The values themselves may be right."""

    __slots__ = ()


class TransientProblem(str):
    """A sentence about a problem that may pass by itself, such as a port that another program is using."""

    __slots__ = ()


class FieldProblem(str):
    """A sentence about one field, whose dotted name is `field`. That may lead into the value, as "hosts.0" does."""

    field: str

    def __new__(cls, sentence: str, field: str = "") -> FieldProblem:
        """Make the sentence. Pickle passes no `field`, and sets it afterwards."""
        problem = super().__new__(cls, sentence)
        problem.field = field
        return problem


def field_of(problem: str) -> str:
    """Return the dotted name of the field that a problem is about; "" if it carries none."""
    return problem.field if isinstance(problem, FieldProblem) else ""


def all_transient(problems: Iterable[str]) -> bool:
    """Return whether all problems may pass by themselves."""
    return all(isinstance(problem, TransientProblem) for problem in problems)


def describe_errors(
    model: type[BaseModel], error: ValidationError, place: Callable[[str], str], not_missing: Container[str] = ()
) -> tuple[str, ...]:
    """Return a sentence for each problem that pydantic found. The fields in `not_missing` are not called missing.

    `place(field)` says where a value came from, such as "in plant.toml", or returns "".
    """
    leaf_by_name = {leaf.name: leaf for leaf in leaves(model)}
    # A value of a union breaks one rule for each alternative. These share a sentence, so group by (name, subject).
    rules_by_key: dict[tuple[str, str], list[str]] = {}
    hint_by_key: dict[tuple[str, str], str] = {}
    for problem in error.errors(include_url=False):
        name, value_text, rule = _sentence_parts(problem, dotted_name(model, problem["loc"]), leaf_by_name)
        if problem["type"] == "missing" and name in not_missing:
            continue
        subject = f"{printable(name)}{value_text}: " if name else ""
        rules_by_key.setdefault((name, subject), []).append(rule)
        leaf = leaf_by_name.get(name)
        if leaf and not leaf.holds_secret:  # a hint may quote the value
            hint_by_key[name, subject] = value_hint(
                problem["type"], problem["input"], leaf.info.annotation, place(name)
            )
    sentences = []
    for (name, subject), rules in rules_by_key.items():
        where = place(name)
        distinct_rules = " or ".join(dict.fromkeys(rules))
        source = f", {where}" if where else ""
        hint = hint_by_key.get((name, subject), "")
        sentences.append(FieldProblem(f"{subject}{distinct_rules}{source}{hint}", name))
    return tuple(sentences)


def unknown_key(name: str, known: list[str], where: str) -> str:
    """Return the sentence about a key that is not a field."""
    return FieldProblem(f"{printable(name)}: is not a known setting, {where}; {nearest(name, known)}", name)


def nearest(name: str, known: list[str]) -> str:
    """Return the end of a sentence about an unknown `name`: the known name that may be meant, or all of them."""
    close = get_close_matches(name, known, n=1, cutoff=0.6)
    if not close:  # perhaps the section was left out: "path" for "sink.path"
        close = [dotted for dotted in known if dotted.split(".")[-1] == name]
    if close:
        return f"did you mean {close[0]}?"
    return f"known are {', '.join(known)}" if known else "there are none"


def short(value: Any) -> str:
    """Return at most 60 characters of a value, for a sentence."""
    return show(value, 60)


def printable(name: str, limit: int = 100) -> str:
    """Return a name that a user wrote, fit for a sentence: in one line, short, and without control characters."""
    name = name if name.isprintable() else ascii(name)[1:-1]
    return cut_to(name, limit)


def without_secrets(problems: tuple[str, ...], values: Mapping[str, Any], model: type[BaseModel]) -> tuple[str, ...]:
    """Mask the secrets among `values` in the sentences: a user's validator may have quoted one."""
    for leaf in leaves(model):
        text = revealed(values.get(leaf.name))
        if leaf.secret and isinstance(text, str) and text:
            # The second replacement is for the secret as `repr` escapes it, without the quotes.
            problems = tuple(
                FieldProblem(problem.replace(text, MASK).replace(repr(text)[1:-1], MASK), field_of(problem))
                for problem in problems
            )
    return problems


def _sentence_parts(problem: ErrorDetails, name: str, leaf_by_name: Mapping[str, Leaf]) -> tuple[str, str, str]:
    """Return three parts of a sentence: the field's name, its value as " = 5" or "", and the rule that it breaks."""
    error_type, value = problem["type"], problem["input"]
    # The location may lead into a value, as "hosts.0" does. Find the leaf that contains it.
    leaf = next((leaf for leaf in leaf_by_name.values() if f"{name}.".startswith(f"{leaf.name}.")), None)
    if leaf and leaf.type_count > 1:  # in a union, pydantic adds the name of the alternative to the location
        name = leaf.name
    describe = _RULE_TEXTS.get(error_type)
    rule = describe(problem.get("ctx", {})) if describe else problem["msg"].replace("Input should be", "must be")
    if leaf and leaf.holds_secret and error_type in ("value_error", "assertion_error"):
        rule = "is not accepted"  # the text of a user's validator may quote the secret
    # Show no value for a whole model or a dict: it is too long for a sentence, and may have a secret in it.
    if not name or error_type == "missing" or isinstance(value, dict | BaseModel):
        return name, "", rule
    if leaf:
        masked = leaf.holds_secret
    elif isinstance(value, str | list):  # given for a whole section, so it may contain the secret of any field there
        masked = any(each.holds_secret for each in leaf_by_name.values() if each.name.startswith(f"{name}."))
    else:
        masked = False
    return name, f" = {MASK if masked else short(value)}", rule


def int_if_whole(value: Any) -> Any:
    """Return 3 for 3.0, and any other value as it is. pydantic turns `gt=0` of a float field into 0.0."""
    return int(value) if isinstance(value, float) and value.is_integer() else value


_RULE_TEXTS: dict[str, Callable[[dict[str, Any]], str]] = {
    "greater_than": lambda ctx: f"must be greater than {int_if_whole(ctx['gt'])}",
    "greater_than_equal": lambda ctx: f"must be at least {int_if_whole(ctx['ge'])}",
    "less_than": lambda ctx: f"must be less than {int_if_whole(ctx['lt'])}",
    "less_than_equal": lambda ctx: f"must be at most {int_if_whole(ctx['le'])}",
    "multiple_of": lambda ctx: f"must be a multiple of {int_if_whole(ctx['multiple_of'])}",
    "literal_error": lambda ctx: f"must be {ctx['expected']}",
    "enum": lambda ctx: f"must be {ctx['expected']}",
    "missing": lambda _: "is required",
    "extra_forbidden": lambda _: "is not a known setting",
    "int_parsing": lambda _: "must be a whole number",
    "int_type": lambda _: "must be a whole number",
    "int_from_float": lambda _: "must be a whole number",
    "float_parsing": lambda _: "must be a number",
    "float_type": lambda _: "must be a number",
    "bool_parsing": lambda _: "must be true or false",
    "bool_type": lambda _: "must be true or false",
    "string_type": lambda _: "must be a text",
    "list_type": lambda _: "must be a list",
    "tuple_type": lambda _: "must be a list",
    "set_type": lambda _: "must be a list",
    "frozen_set_type": lambda _: "must be a list",
    "dict_type": lambda _: "must be a table of keys and values",
    "model_type": lambda _: "must be a section with keys of its own",
    "string_too_short": lambda ctx: f"must have at least {ctx['min_length']} characters",
    "string_too_long": lambda ctx: f"must have at most {ctx['max_length']} characters",
    "value_error": lambda ctx: str(ctx["error"]),
    "assertion_error": lambda ctx: str(ctx["error"]),
}
"""Our wording of each rule, by pydantic's type of the error. Each function gets the error's context, `ctx`."""
