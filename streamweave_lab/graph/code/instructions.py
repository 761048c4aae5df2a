"""Read what a code object does, apart from its file, its layout, its docstring and the names of its variables.

Each version of Python compiles in another way, so the results can only be compared within one version.
"""

from __future__ import annotations

import dis
import inspect
import sys
from bisect import bisect_left
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType
from typing import Any, NamedTuple

from streamweave_lab.graph.code.values import digest, plain_text

PYTHON = "{}.{}".format(*sys.version_info)

_FILLERS = frozenset(("EXTENDED_ARG", "NOP", "NOT_TAKEN", "PRECALL", "PUSH_NULL", "RESUME"))
"""Instructions that depend on line breaks, or on the imports that were compiled together with a function."""
_SAME_AS = {"LOAD_METHOD": "LOAD_ATTR", "LOAD_FAST_CHECK": "LOAD_FAST"}
_PAIRS = frozenset(("LOAD_FAST_LOAD_FAST", "STORE_FAST_LOAD_FAST", "STORE_FAST_STORE_FAST"))
"""From Python 3.13 on, two such instructions become one if they are in the same line."""
_ABOUT_A_CLASS = frozenset(("__doc__", "__firstlineno__", "__qualname__"))
_WRITING = frozenset(("STORE_ATTR", "STORE_DEREF", "STORE_GLOBAL"))
_VARIABLES = frozenset((*dis.haslocal, *dis.hasfree))
_JUMPS = frozenset((*dis.hasjrel, *dis.hasjabs))
_KINDS = (
    inspect.CO_VARARGS
    | inspect.CO_VARKEYWORDS
    | inspect.CO_GENERATOR
    | inspect.CO_COROUTINE
    | inspect.CO_ASYNC_GENERATOR
)


class Instructions(NamedTuple):
    """What a code object does, together with the functions and classes inside it."""

    digest: str
    globals: tuple[str, ...]
    """The global names that it reads, in the order of their first use."""
    attributes: tuple[str, ...]
    variables: tuple[str, ...]
    """Its own variables and those of its closure, in the order of their first use."""
    writes: frozenset[str]
    """The attributes, globals and variables of its closure to which it assigns."""


class _Step(NamedTuple):
    offset: int
    name: str
    opcode: int
    argument: Any


@lru_cache(maxsize=4096)
def instructions_of(code: CodeType) -> Instructions:
    """Return what `code` does."""
    steps = list(_steps(code))
    offsets = [step.offset for step in steps]
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    used = [step.argument for step in steps if step.opcode in _VARIABLES]
    variables = {name: number for number, name in enumerate(dict.fromkeys((*parameters, *used)))}

    def argument_of(step: _Step) -> object:
        if step.opcode in _JUMPS:
            return bisect_left(offsets, step.argument)
        if step.opcode in _VARIABLES:
            return variables[step.argument]
        if isinstance(step.argument, CodeType):
            return instructions_of(step.argument).digest
        return plain_text(step.argument)

    handlers = [
        [bisect_left(offsets, offset) for offset in (entry.start, entry.end, entry.target)]
        for entry in dis.Bytecode(code).exception_entries  # type: ignore[attr-defined] # the stubs lack it
    ]
    shape = (code.co_argcount, code.co_kwonlyargcount, code.co_flags & _KINDS)
    names = [step.argument for step in steps if step.name in ("LOAD_GLOBAL", "LOAD_NAME")]
    attributes = [step.argument for step in steps if step.name == "LOAD_ATTR"]
    writes = {step.argument for step in steps if step.name in _WRITING}
    for inner in (instructions_of(each) for each in code.co_consts if isinstance(each, CodeType)):
        names += inner.globals
        attributes += inner.attributes
        writes |= inner.writes
    return Instructions(
        digest((shape, [(step.name, argument_of(step)) for step in steps], handlers)),
        tuple(dict.fromkeys(names)),
        tuple(dict.fromkeys(attributes)),
        tuple(variables),
        frozenset(writes.difference(code.co_cellvars)),
    )


def with_inner(code: CodeType) -> Iterator[CodeType]:
    """Yield `code`, and that of all functions and classes inside it."""
    yield code
    for each in code.co_consts:
        if isinstance(each, CodeType):
            yield from with_inner(each)


def _steps(code: CodeType) -> Iterator[_Step]:
    found = [each for each in dis.get_instructions(code) if each.opname not in _FILLERS]
    for each, following in zip(found, [*found[1:], None], strict=True):
        name = each.opname.replace("_BORROW", "")
        if name in _PAIRS:
            first, _, second = name.partition("_FAST_")
            yield _Step(each.offset, f"{first}_FAST", each.opcode, each.argval[0])
            yield _Step(each.offset, second, each.opcode, each.argval[1])
        elif following is None or following.opname != "STORE_NAME" or following.argval not in _ABOUT_A_CLASS:
            yield _Step(each.offset, _SAME_AS.get(name, name), each.opcode, _argument(code, each))


def _argument(code: CodeType, instruction: dis.Instruction) -> object:
    if instruction.opcode in dis.hasconst:
        return code.co_consts[instruction.arg or 0]
    if instruction.opcode in dis.hasname or instruction.opcode in _VARIABLES or instruction.opcode in _JUMPS:
        return instruction.argval
    return instruction.arg
