"""The faults of the fire drills. Each is a function that starts a drill, causes the fault, and waits for its alert.

It has the name under which the catalog lists it, and its docstring is shown to the person who practises.
"""

from __future__ import annotations

from inspect import getdoc

from streamweave_lab.runbooks.catalog import RUNBOOKS
from streamweave_lab.runbooks.drill import FireDrill
from streamweave_lab.runbooks.faults import flow, processes, stores, workers


async def start_drill(runbook: str, fault: str = "") -> FireDrill:
    """Start the drill of a runbook, and return it when its fault lasts. Raises: ValueError for another's fault."""
    faults = RUNBOOKS[runbook]
    if fault and fault not in faults:
        raise ValueError(f"the runbook {runbook} has no drill {fault!r}; set `fault` to one of {', '.join(faults)}")
    name = fault or faults[0]
    (cause,) = (getattr(module, name) for module in (flow, processes, stores, workers) if hasattr(module, name))
    print(f"The fault: {getdoc(cause)}\n")
    drill: FireDrill = await cause()
    return drill
