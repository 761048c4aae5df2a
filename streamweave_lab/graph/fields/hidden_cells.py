"""Look after the cells that reach a node as text only because a function of the user's is in the way.

Without the function, a CSV file without types would convert these columns for the node. With it, the source leaves them
as text, and programs rely on that. A cell that the node calculates with becomes a number here, since text would be
refused. The others stay text, and the node warns if the function has converted none of them either.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.operations.operand_uses import constants_in, uses_of_inputs
from streamweave_lab.graph.operations.table import Trait
from streamweave_lab.graph.values.node_warnings import warn_once
from streamweave_lab.helpers.showing import show


@dataclass(frozen=True)
class HiddenCells:
    """The cells of one source that a function hides from one node."""

    source: str
    function: str
    """The name of the node that has the function."""
    calculated: Collection[str]
    """The fields that the node must get as numbers."""
    wanted: Mapping[str, Use] | None
    """The other fields that would be converted, with their uses; None for all."""
    is_converted: Callable[[str], bool]
    """Says whether the source converts a column itself."""
    value_of: Callable[..., Any]
    """Returns the value of a cell for a `use`, or else the cell."""

    def with_numbers(self, rows: Iterable[Any], name: str) -> list[Any]:
        """Return the rows with one field converted. A changed row is a copy, because another branch may have it too."""
        number_in = partial(self.value_of, use=Use.CALCULATED)
        return [
            row | {name: number_in(row[name])} if type(row) is dict and type(row.get(name)) is str else row
            for row in rows
        ]

    def left_as_text(self, row: Any) -> str | None:
        """Return a field that the source would have converted; None if the function seems to do the converting."""
        if type(row) is not dict:
            return None
        cells = {name: cell for name, cell in row.items() if cell is not None and not self.is_converted(name)}
        if any(type(cell) is not str for cell in cells.values()):
            return None
        uses = dict.fromkeys(cells, Use.NONE) if self.wanted is None else self.wanted
        names = (name for name in cells if name in uses and name not in self.calculated)
        return next((name for name in names if type(self.value_of(cells[name], uses[name])) is not str), None)

    def warn(self, name: str) -> None:
        """Warn through the running node that the cells of a field stay text."""
        warn_once(
            "data.types_shared",
            f"the cells of {show(name, 80)} stay text, because they have come through {self.function}; without that "
            f"node they would be converted. Give {self.source} types={{}} to convert all columns, or "
            f'types="text" to keep the texts',
        )


def uses_of_cells(expression: Expression, use: Use) -> Iterator[tuple[str, Use]]:
    """Yield each field of an expression with its use, but for those that an operator rightly takes as text."""
    if expression._is_field:
        yield expression.operands[0], use
    traits = expression._operation.traits
    takes_texts = Trait.READS_TEXT in traits or (Trait.JOINS_TEXTS in traits and not constants_in(expression))
    for part, its_use in uses_of_inputs(expression, use):
        if not (part._is_field and takes_texts):
            yield from uses_of_cells(part, its_use)
