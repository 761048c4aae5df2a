"""Single parts of the console, for layouts of your own: `sw.widgets.Readiness(run)`. They need the extra `console`."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import did_you_mean

if TYPE_CHECKING:
    from streamweave_lab.jupyter.widgets.kinds import (
        Backpressure,
        Controls,
        Diagram,
        Frontier,
        Nodes,
        Readiness,
        Settings,
        Throughput,
    )
    from streamweave_lab.jupyter.widgets.single import SingleWidget

__all__ = [
    "Backpressure",
    "Controls",
    "Diagram",
    "Frontier",
    "Nodes",
    "Readiness",
    "Settings",
    "SingleWidget",
    "Throughput",
]


def __getattr__(name: str) -> Any:
    if name not in __all__:
        hint = did_you_mean(name, __all__, f"it has {', '.join(__all__)}")
        raise AttributeError(f"sw.widgets has no {name!r}; {hint}")
    with needing(f"sw.widgets.{name}", "console"):
        return getattr(import_module("streamweave_lab.jupyter.widgets.kinds"), name)


def __dir__() -> list[str]:
    return [*__all__]
