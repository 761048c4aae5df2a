"""Questions and steps that the runbooks about processes and checkpoints share."""

from __future__ import annotations

import asyncio
import json
import re
import shlex
from typing import Literal

from streamweave_lab.runbooks.endings import last_ending
from streamweave_lab.runbooks.incident import Change, Incident, Output
from streamweave_lab.status.document import Status

_NO_SPACE = re.compile("no space left|disk is full|quota exceeded|file too large", re.IGNORECASE)


def propose_steps(incident: Incident, why: str, **commands: str) -> Change:
    """Propose the commands of these parameters: all, or none if one is empty, because half a repair can do harm."""
    if missing := [name for name, command in commands.items() if not command.strip()]:
        incident.has_open_changes = True
        return incident.propose(f"{why}\nDo that by hand, or fill in {', '.join(missing)} and run all cells again.")
    return incident.propose(why, *commands.values())


async def stays_up(incident: Incident, seconds: float) -> bool:
    """Watch the run until it is `seconds` old. Return False as soon as it is gone, has ended or has started again."""
    first = status = await incident.status()
    while first and status and status.state not in ("stopped", "failed") and status.started_at == first.started_at:
        if status.uptime >= seconds:
            return True
        await asyncio.sleep(0.5)
        status = await incident.status()
    return False


async def works_unseen(incident: Incident, log_command: str, seconds: float) -> bool:
    """Return whether one process keeps logging for `seconds` and never answers, as with a wrong address."""
    print(f"Watching the log for up to {seconds:g} s.")
    clock = asyncio.get_running_loop()
    deadline, first = clock.time() + seconds, set((await incident.look(log_command)).text.splitlines())
    while not await incident.status():
        log = (await incident.look(log_command)).text
        new = "\n".join(line for line in log.splitlines() if line not in first)
        if last_ending(log, has_ended=True).kind != "killed" or '"run.started"' in new:
            return False
        if clock.time() >= deadline:
            return last_ending(new, has_ended=True).kind == "killed"  # it has events, and none of them is an end
        await asyncio.sleep(1)
    return False


def has_fresh_checkpoint(status: Status) -> bool:
    """Return whether the last checkpoint was written, and is at most three intervals old, as the alert demands."""
    kept = status.checkpoint
    if kept is None or kept.problem or kept.last_at is None:
        return False
    return kept.every is None or status.taken_at - kept.last_at <= 3 * kept.every


def lacks_space(message: str | None) -> bool:
    """Return whether a message names a full disk, a quota or a limit on the size of files."""
    return bool(_NO_SPACE.search(message or ""))


def is_not_writable(message: str) -> bool:
    """Return whether a message names a lack of permission, or a store that is read-only."""
    return bool(re.search("permission|not permitted|read-?only", message, re.IGNORECASE))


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
        found = json.loads(output.text)
    except ValueError:
        return "none" if " is damaged" in output.text else "unknown"
    damaged = {each["graph"] for each in found if each["problems"]}
    usable = {each["graph"] for each in found if not each["problems"]}
    if damaged:
        return "some" if damaged <= usable else "none"
    return "all" if usable else "unknown"
