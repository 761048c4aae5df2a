"""Summarise the bytecode of a function: a digest of its behaviour, and the names that it reads and writes.

Fingerprints of the user's code are built on this. The digest must stay the same if only the file, the layout, the
docstring or the names of local variables change. So the bytecode is normalised first: instructions without an effect
are dropped, variants of an instruction get one name, variables are numbered, and jumps name the index of their target
instead of its byte offset.

Each version of Python compiles in another way, so the results can only be compared within one version.
"""

from __future__ import annotations

import dis
import inspect
import sys
from bisect import bisect_left
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from streamweave_lab.graph.code.values import digest, plain_text

PYTHON = "{}.{}".format(*sys.version_info)
"""The version of Python, such as "3.12"."""

_OMITS_COMMON_CONSTANTS = sys.version_info >= (3, 15)
_IGNORED_OPNAMES = frozenset(("EXTENDED_ARG", "NOP", "NOT_TAKEN", "PRECALL", "PUSH_NULL", "RESUME"))
"""Instructions that depend on line breaks, or on the imports that were compiled together with a function."""
_CANONICAL_OPNAMES = {"LOAD_METHOD": "LOAD_ATTR", "LOAD_FAST_CHECK": "LOAD_FAST"}
_FUSED_OPNAMES = frozenset(("LOAD_FAST_LOAD_FAST", "STORE_FAST_LOAD_FAST", "STORE_FAST_STORE_FAST"))
"""From Python 3.13 on, two such instructions become one if they are in the same line."""
_CLASS_METADATA = frozenset(("__doc__", "__firstlineno__", "__qualname__"))
"""A class body stores these by itself. Their values are left out, because they say nothing about behaviour."""
_WRITING_OPNAMES = frozenset(("STORE_ATTR", "STORE_DEREF", "STORE_GLOBAL"))
_VARIABLE_OPCODES = frozenset((*dis.haslocal, *dis.hasfree))
_JUMP_OPCODES = frozenset((*dis.hasjrel, *dis.hasjabs))
_SIGNATURE_FLAGS = (
    inspect.CO_VARARGS
    | inspect.CO_VARKEYWORDS
    | inspect.CO_GENERATOR
    | inspect.CO_COROUTINE
    | inspect.CO_ASYNC_GENERATOR
)


class Instructions(NamedTuple):
    """The summary of a code object, including the functions and classes inside it."""

    digest: str
    globals: tuple[str, ...]
    """The global names that it reads, in the order of their first use."""
    attributes: tuple[str, ...]
    """The names of the attributes that it reads, of any object."""
    variables: tuple[str, ...]
    """Its own variables and those of its closure, in the order of their first use."""
    writes: frozenset[str]
    """The attributes, globals and variables of its closure to which it assigns."""


class _Instruction(NamedTuple):
    """One normalised instruction. `offset` is its position in bytes, and `name` is its canonical opname."""

    offset: int
    name: str
    opcode: int
    argument: Any


@lru_cache(maxsize=4096)
def instructions_of(code: CodeType) -> Instructions:
    """Return the summary of `code`."""
    steps = list(_normalised_steps(code))
    offsets = [step.offset for step in steps]
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    used_variables = [step.argument for step in steps if step.opcode in _VARIABLE_OPCODES]
    variable_numbers = {name: number for number, name in enumerate(dict.fromkeys((*parameters, *used_variables)))}

    def normalised_argument(step: _Instruction) -> object:
        if step.opcode in _JUMP_OPCODES:
            return bisect_left(offsets, step.argument)
        if step.opcode in _VARIABLE_OPCODES:
            return variable_numbers[step.argument]
        if isinstance(step.argument, CodeType):
            return instructions_of(step.argument).digest
        return plain_text(step.argument)

    exception_table = [
        [bisect_left(offsets, offset) for offset in (entry.start, entry.end, entry.target)]
        for entry in dis.Bytecode(code).exception_entries  # type: ignore[attr-defined] # the stubs lack it
    ]
    signature = (code.co_argcount, code.co_kwonlyargcount, code.co_flags & _SIGNATURE_FLAGS)
    global_names = [step.argument for step in steps if step.name in ("LOAD_GLOBAL", "LOAD_NAME")]
    attributes = [step.argument for step in steps if step.name == "LOAD_ATTR"]
    writes = {step.argument for step in steps if step.name in _WRITING_OPNAMES}
    for inner in (instructions_of(each) for each in code.co_consts if isinstance(each, CodeType)):
        global_names += inner.globals
        attributes += inner.attributes
        writes |= inner.writes
    return Instructions(
        digest=digest((signature, [(step.name, normalised_argument(step)) for step in steps], exception_table)),
        globals=tuple(dict.fromkeys(global_names)),
        attributes=tuple(dict.fromkeys(attributes)),
        variables=tuple(variable_numbers),
        writes=frozenset(writes.difference(code.co_cellvars)),  # its own cell variables are local to a call
    )


def with_inner(code: CodeType) -> Iterator[CodeType]:
    """Yield `code`, and that of all functions and classes inside it."""
    yield code
    for each in code.co_consts:
        if isinstance(each, CodeType):
            yield from with_inner(each)


def constants_of(code: CodeType) -> list[Any]:
    """Return the constants of `code`. From Python 3.15 on, `co_consts` may lack "", -1, True and False."""
    has_common = _OMITS_COMMON_CONSTANTS and dis.opmap["LOAD_COMMON_CONSTANT"] in code.co_code[::2]  # the opcodes
    steps = dis.get_instructions(code) if has_common else ()
    common = (each.argval for each in steps if each.opname == "LOAD_COMMON_CONSTANT")
    return [*code.co_consts, *(each for each in common if isinstance(each, str | int))]


def closure_of(function: FunctionType) -> dict[str, Any]:
    """Return the values in a function's closure, by the names of their variables."""
    values = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # nothing was assigned yet
            values[name] = cell.cell_contents
    return values


def _normalised_steps(code: CodeType) -> Iterator[_Instruction]:
    instructions = [each for each in dis.get_instructions(code) if each.opname not in _IGNORED_OPNAMES]
    for each, following in zip(instructions, [*instructions[1:], None], strict=True):
        name = each.opname.replace("_BORROW", "")  # an optimised variant of Python 3.14
        if name in _FUSED_OPNAMES:  # STORE_FAST_LOAD_FAST becomes STORE_FAST and LOAD_FAST
            first, _, second = name.partition("_FAST_")
            yield _Instruction(each.offset, f"{first}_FAST", each.opcode, each.argval[0])
            yield _Instruction(each.offset, second, each.opcode, each.argval[1])
        elif not _stores_class_metadata(following):  # otherwise `each` loads the value that is to be left out
            yield _Instruction(each.offset, _CANONICAL_OPNAMES.get(name, name), each.opcode, _argument(code, each))


def _stores_class_metadata(instruction: dis.Instruction | None) -> bool:
    return instruction is not None and instruction.opname == "STORE_NAME" and instruction.argval in _CLASS_METADATA


def _argument(code: CodeType, instruction: dis.Instruction) -> object:
    """Return the constant, name or jump target that an instruction refers to, or else its raw argument."""
    if instruction.opcode in dis.hasconst:
        return code.co_consts[instruction.arg or 0]
    if (
        instruction.opcode in dis.hasname
        or instruction.opcode in _VARIABLE_OPCODES
        or instruction.opcode in _JUMP_OPCODES
    ):
        return instruction.argval
    return instruction.arg
