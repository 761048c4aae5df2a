"""Propose the commands that reprocess the dead letters of a service."""

from __future__ import annotations

import shlex

from streamweave_lab.engine.repair.choice import letter_counts
from streamweave_lab.runbooks.incident import Incident, ProposedCommands


async def propose_reprocessing(incident: Incident, why: str) -> ProposedCommands:
    """Propose to reprocess all dead letters. `why` is for the service's History."""
    status = await incident.status()
    waiting = {name: count for name, count in letter_counts(status).items() if count} if status else {}
    if not waiting:
        return incident.propose("No DeadLetters node has letters." if status else "The run does not answer.")
    counts = ", ".join(f"{count:,} in {name}" for name, count in waiting.items())
    commands = (shlex.join(["streamweave-lab", "reprocess", name, "--why", why]) for name in waiting)
    return incident.propose(f"Dead letters are waiting: {counts}.", *commands)
