"""Find the dead letters of a service, and the commands that reprocess them."""

from __future__ import annotations

import shlex

from streamweave_lab.operators.dead_letters.node import TRAIT
from streamweave_lab.runbooks.incident import Change, Incident
from streamweave_lab.status.document import Status


def letters_in(status: Status) -> dict[str, int]:
    """Return how many letters each DeadLetters node has."""
    return {node.name: node.state_keys or 0 for node in status.nodes if TRAIT in node.traits}


async def propose_reprocessing(incident: Incident, why: str) -> Change:
    """Propose to reprocess all dead letters. `why` is for the service's History."""
    status = await incident.status()
    waiting = {name: count for name, count in letters_in(status).items() if count} if status else {}
    if not waiting:
        return incident.propose("No DeadLetters node has letters." if status else "The run does not answer.")
    counts = ", ".join(f"{count:,} in {name}" for name, count in waiting.items())
    commands = (shlex.join(["streamweave-lab", "reprocess", name, "--why", why]) for name in waiting)
    return incident.propose(f"Dead letters are waiting: {counts}.", *commands)
