"""Find out from the code of a class which attributes it sets and reads. This works without its source text."""

from __future__ import annotations

import dis
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property, lru_cache
from itertools import pairwise
from types import CodeType, FunctionType
from typing import Any, Literal

from streamweave_lab.graph.first_names import first_names

Use = Literal["sets", "reads", "reads of a base", "spells"]
"""`self.name = …`; `self.name`; `super().name` or `sw.Step.name`; and a text, as in `hasattr(self, "name")`."""


class NameUses:
    """The code of some methods, with the functions inside them and under their decorators."""

    def __init__(self, members: Iterable[Any]) -> None:
        self._selves: dict[CodeType, str] = {}
        """What each piece of code calls its object."""
        for member in members:
            self._add(member)

    def codes(self) -> Iterable[CodeType]:
        """Return each piece of the code."""
        return self._selves.keys()

    def names(self) -> set[str]:
        """Return every name that the code may use as an attribute."""
        return {name for code in self._selves for name in code.co_names}

    def of(self, name: str) -> set[Use]:
        """Return how the code uses an attribute."""
        found: set[Use] = set()
        for code, own in self._selves.items():
            if name in code.co_consts:
                found.add("spells")
            if name in code.co_names:
                found.update(_uses(code, own).get(name, ()))
        return found

    def _add(self, member: Any) -> None:
        if isinstance(member, property):
            self._add(member.fget)
            self._add(member.fset)
        elif isinstance(member, cached_property):
            self._add(member.func)
        elif isinstance(member, classmethod):
            self._add(member.__func__)
        elif isinstance(member, FunctionType):
            code = member.__code__
            is_new = code not in self._selves
            self._add_code(code, code.co_varnames[0] if code.co_argcount else "self")
            self._add(getattr(member, "__wrapped__", None))
            for cell in (member.__closure__ or ()) if is_new else ():
                with suppress(ValueError):  # the cell is empty
                    self._add(cell.cell_contents)

    def _add_code(self, code: CodeType, own: str) -> None:
        self._selves[code] = own
        for inner in code.co_consts:
            if isinstance(inner, CodeType):
                self._add_code(inner, own)


@lru_cache(maxsize=512)
def _uses(code: CodeType, own: str) -> dict[str, set[Use]]:
    found: dict[str, set[Use]] = defaultdict(set)
    for before, step in pairwise(each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"):
        if not step.opname.endswith(("_ATTR", "_METHOD")):
            continue
        loaded = before.argval[-1:] if isinstance(before.argval, tuple) else (before.argval,)  # 3.13 loads two at once
        if step.opname == "LOAD_SUPER_ATTR" or (before.opname == "CALL" and "super" in code.co_names):
            found[step.argval].add("reads of a base")
        elif loaded == (own,):
            found[step.argval].add("sets" if step.opname == "STORE_ATTR" else "reads")
        elif str(before.argval) in first_names():
            found[step.argval].add("reads of a base")
    return found


__all__ = ["NameUses"]
