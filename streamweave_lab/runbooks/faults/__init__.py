"""The faults of the fire drills, in which a runbook notebook is practised on a throwaway service.

Each fault is a function that starts a drill, breaks its service, and waits for the Prometheus alert. `start_drill`
finds it by the name under which `catalog.RUNBOOKS` lists it, and prints its docstring for the person who practises.
Read `processes.py` first.
"""

from __future__ import annotations

from inspect import getdoc
from typing import cast

from streamweave_lab.runbooks.catalog import RUNBOOKS
from streamweave_lab.runbooks.drill import FireDrill
from streamweave_lab.runbooks.faults import flow, processes, stores, workers


async def start_drill(runbook: str, fault: str = "") -> FireDrill:
    """Start the drill for a fault of a runbook, by default its first. Return when the service is broken.

    Raises: ValueError if the runbook has no such fault.
    """
    faults = RUNBOOKS[runbook]
    if fault and fault not in faults:
        raise ValueError(f"the runbook {runbook} has no drill {fault!r}; set `fault` to one of {', '.join(faults)}")
    name = fault or faults[0]
    (cause_fault,) = (getattr(module, name) for module in (flow, processes, stores, workers) if hasattr(module, name))
    print(f"The fault: {getdoc(cause_fault)}\n")
    return cast("FireDrill", await cause_fault())
