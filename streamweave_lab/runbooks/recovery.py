"""Helpers for the runbook notebooks that repair a service's process or its checkpoints.

They check whether a restarted service stays up, and whether its checkpoints are fresh and intact.
The `Incident` is the notebook's access to the service: `status()` is None if nothing answers, `look` runs a
shell command that only reads, and `propose` prints commands that the next cell runs after approval.
"""

from __future__ import annotations

import asyncio
import json
import shlex
from contextlib import closing
from typing import Literal

from streamweave_lab.errors import StreamweaveError
from streamweave_lab.runbooks.endings import events_in_log, last_ending
from streamweave_lab.runbooks.incident import Incident, Output, ProposedCommands
from streamweave_lab.runbooks.questions import obstacle
from streamweave_lab.state.find_store import as_store
from streamweave_lab.state.outages import problem_code
from streamweave_lab.status.document import Status
from streamweave_lab.status.older import is_not_writable, lacks_space  # noqa: F401 - for copies of older runbooks


def propose_steps(incident: Incident, why: str, **commands: str) -> ProposedCommands:
    """Propose several shell commands, each passed under the name of the notebook's parameter that holds it.

    If one is empty, none is proposed, because half a repair can do harm. The reader is told which to fill in.
    """
    if missing := [name for name, command in commands.items() if not command.strip()]:
        incident.has_open_changes = True  # so that later cells do not wait long for the effect of the repair
        return incident.propose(f"{why}\nDo that by hand, or fill in {', '.join(missing)} and run all cells again.")
    return incident.propose(why, *commands.values())


async def stays_up(incident: Incident, seconds: float) -> bool:
    """Watch the run until it is `seconds` old. Return False as soon as it is gone, has ended or has started again."""
    status = await incident.status()
    if status is None:
        return False
    started_at = status.started_at
    while status and status.state not in ("stopped", "failed") and status.started_at == started_at:
        if status.uptime >= seconds:
            return True
        await asyncio.sleep(0.5)
        status = await incident.status()
    return False


async def works_unseen(incident: Incident, log_command: str, seconds: float) -> bool:
    """Return whether a process is alive but out of reach, as with a wrong address or token.

    That is so if the same process keeps logging for `seconds`, and its Status can never be read.
    """
    print(f"Watching the log for up to {seconds:g} s.")
    loop = asyncio.get_running_loop()
    deadline = loop.time() + seconds
    old_lines = set((await incident.look(log_command)).text.splitlines())
    while not await _is_reached(incident):
        log = (await incident.look(log_command)).text
        new_log = "\n".join(line for line in log.splitlines() if line not in old_lines)
        has_restarted = any(line.event == "run.started" for line in events_in_log(new_log))
        if not _has_events_but_no_end(log) or has_restarted:
            return False
        if loop.time() >= deadline:
            return _has_events_but_no_end(new_log)
        await asyncio.sleep(1)
    return False


async def _is_reached(incident: Incident) -> bool:
    if not incident.url:
        return False
    return await obstacle(incident) is None


def _has_events_but_no_end(log: str) -> bool:
    """Return whether the last process in a log has logged events, but not its end."""
    # If the process is taken to be gone, a log that just breaks off gets the verdict "killed".
    return last_ending(log, has_ended=True).kind == "killed"


def has_fresh_checkpoint(status: Status) -> bool:
    """Return whether the last checkpoint was written, and is at most three intervals old, the limit of its alert."""
    checkpoint = status.checkpoint
    if checkpoint is None or checkpoint.problem or checkpoint.last_at is None:
        return False
    return checkpoint.every is None or status.taken_at - checkpoint.last_at <= 3 * checkpoint.every


async def checkpoints(incident: Incident, command: str, store: str) -> Output:
    """Run `streamweave-lab checkpoints COMMAND STORE`, which only reads."""
    if not store:
        return Output(0, "Fill in `store` to see the checkpoints.")
    return await incident.look(f"streamweave-lab checkpoints {command} -- {shlex.quote(store)}")


async def intact(incident: Incident, store: str) -> Literal["all", "some", "none", "unknown"]:
    """Return how many checkpoints are intact. It is "none" if any graph or shard in the store has no intact one.

    A store that is missing or cannot be reached is "unknown", so a wrong path is not taken for damage.
    """
    output = await checkpoints(incident, "verify --json", store)
    try:
        reports = json.loads(output.text)
    except ValueError:  # the command has printed an error message instead of JSON
        place = store if "://" in store else str(incident.folder / store)
        return "none" if await asyncio.to_thread(_is_damaged, place) else "unknown"
    # There is one report for each checkpoint, so a graph may be in both sets.
    damaged_graphs = {each["graph"] for each in reports if each["problems"]}
    usable_graphs = {each["graph"] for each in reports if not each["problems"]}
    if damaged_graphs:
        return "some" if damaged_graphs <= usable_graphs else "none"
    return "all" if usable_graphs else "unknown"


def _is_damaged(place: str) -> bool:
    """Return whether a store is too damaged to list its checkpoints."""
    try:
        with closing(as_store(place, must_exist=True)) as store:
            store.list("any")  # of whichever graph: it has to read the store
    except (StreamweaveError, OSError) as error:
        return problem_code(error) == "damaged"
    return False
