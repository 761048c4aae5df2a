"""Find out from the bytecode of a class which attributes it sets and reads. This works without its source text.

The package uses this to tell the attributes of a user's subclass from its own attributes of the same name. For example,
`NameUses(vars(cls).values()).of("total")` is `{"sets", "reads"}` if a method has `self.total += 1`.
"""

from __future__ import annotations

import dis
from collections import defaultdict
from collections.abc import Iterable
from functools import cached_property, lru_cache
from itertools import pairwise
from types import CodeType, FunctionType
from typing import Any, Literal

from streamweave_lab.graph.code.instructions import closure_of, with_inner
from streamweave_lab.graph.first_names import first_names

Use = Literal["sets", "reads", "reads of a base", "spells"]
"""How code uses an attribute.

- "sets": `self.name = …`
- "reads": `self.name`
- "reads of a base": `super().name` or `sw.Step.name`
- "spells": it has the name as a string, as in `hasattr(self, "name")`
"""


class NameUses:
    """The code of some methods, with the functions inside them and under their decorators."""

    def __init__(self, members: Iterable[Any]) -> None:
        self._self_names: dict[CodeType, str] = {}
        """Each code object, with the name that its method gives to its first parameter; usually "self"."""
        for member in members:
            self._add_member(member)

    def names(self) -> set[str]:
        """Return every name that the code may use as an attribute."""
        return {name for code in self._self_names for name in code.co_names}

    def of(self, name: str) -> set[Use]:
        """Return how the code uses an attribute."""
        uses: set[Use] = set()
        for code, self_name in self._self_names.items():
            if name in code.co_consts:
                uses.add("spells")
            if name in code.co_names:
                uses.update(_uses_by_attribute(code, self_name).get(name, ()))
        return uses

    def _add_member(self, member: Any) -> None:
        if isinstance(member, property):
            self._add_member(member.fget)
            self._add_member(member.fset)
        elif isinstance(member, cached_property):
            self._add_member(member.func)
        elif isinstance(member, classmethod):
            self._add_member(member.__func__)
        elif isinstance(member, FunctionType):
            code = member.__code__
            is_new = code not in self._self_names
            self_name = code.co_varnames[0] if code.co_argcount else "self"
            self._self_names |= dict.fromkeys(with_inner(code), self_name)
            self._add_member(getattr(member, "__wrapped__", None))
            if is_new:  # a closure may refer to its own function
                for value in closure_of(member).values():  # a decorator keeps the method there
                    self._add_member(value)


@lru_cache(maxsize=512)
def _uses_by_attribute(code: CodeType, self_name: str) -> dict[str, set[Use]]:
    """Judge each access to an attribute by the previous instruction, which loads the object that is accessed."""
    uses: dict[str, set[Use]] = defaultdict(set)
    for previous, instruction in pairwise(each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"):
        if not instruction.opname.endswith(("_ATTR", "_METHOD")):
            continue
        # From Python 3.13 on, one instruction may load two variables. The attribute is that of the last.
        loaded = previous.argval[-1:] if isinstance(previous.argval, tuple) else (previous.argval,)
        if instruction.opname == "LOAD_SUPER_ATTR" or (previous.opname == "CALL" and "super" in code.co_names):
            uses[instruction.argval].add("reads of a base")
        elif loaded == (self_name,):
            uses[instruction.argval].add("sets" if instruction.opname == "STORE_ATTR" else "reads")
        elif str(previous.argval) in first_names():  # its keys are the names of the public classes, such as "Step"
            uses[instruction.argval].add("reads of a base")
    return uses
