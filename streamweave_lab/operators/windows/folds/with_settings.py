"""Give the expressions of a fold (an aggregate) the values of their settings.

The new fold has the same kind of accumulator, so it continues where the old one was. What was added stays as it is.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.fields.settings import Bind, bound_function
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.several import combined


def bound_fold(fold: Fold[Any, Any], bind: Bind) -> Fold[Any, Any]:
    """Return a fold that reads items with bound expressions."""
    if fold.parts is not None:
        remade = combined(fold, {name: bound_fold(part, bind) for name, part in fold.parts.items()})
    elif fold.with_of is not None and fold.of is not None and expression_of(fold.of) is not None:
        remade = fold.with_of(bound_function(fold.of, bind))
    else:
        return fold
    # Only these read items. The others stay, because open windows refer to them.
    return replace(fold, step=remade.step, at_once=remade.at_once, of=remade.of, parts=remade.parts)
