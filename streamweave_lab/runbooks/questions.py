"""Ask a service for the things that its Status does not say. Nothing here changes it."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import httpx

from streamweave_lab.config.diff import Plan
from streamweave_lab.config.history import Version
from streamweave_lab.errors import ConfigError, RemoteError, UnreachableError
from streamweave_lab.http.client import client
from streamweave_lab.http.client.remote_run import RemoteRun, attach, read_status
from streamweave_lab.ops.metrics.series_limit import FOLDED
from streamweave_lab.runbooks.diagnosis.obstacles import Obstacle, obstacle_of
from streamweave_lab.runbooks.incident import Incident

_SECONDS = 30


async def obstacle(incident: Incident) -> Obstacle | None:
    """Return what keeps commands from reaching the run; None if they reach it."""
    try:
        bearer = client.bearer(None, incident.token_file or None)
        await read_status(incident.url, bearer, client.trusted(incident.ca_file or True), _SECONDS)
    except RemoteError as error:
        return obstacle_of(error)
    return None


async def planned_reload(incident: Incident) -> Plan:
    """Return what a reload would change, and why it would be refused. Raises: RemoteError."""
    if (await incident.answering()).config is None:
        return Plan(refused=("the run has no configuration",))
    async with _attached(incident) as run:
        try:
            return await run.plan()
        except ConfigError as error:
            return Plan(refused=error.problems)


async def versions(incident: Incident) -> list[Version]:
    """Return the history of the run's configuration, the newest first. Raises: RemoteError."""
    async with _attached(incident) as run:
        return list(await run.history())


async def change_before(incident: Incident, began_at: float | None) -> Version | None:
    """Return the configuration in force, if a trouble began within a minute after it and a rollback would undo it."""
    last = next((version for version in await versions(incident) if version.was_in_force), None)
    if last is None or last.outcome != "applied" or last.restores:  # a second rollback would go back one version more
        return None
    return last if began_at is not None and 0 <= began_at - last.at <= 60 else None


async def folded_nodes(incident: Incident) -> int:
    """Return how many nodes the run's metrics combine as "(others)". Raises: UnreachableError."""
    url, trusted = f"{incident.url}/metrics", client.trusted(incident.ca_file or True)
    remedy = "follow the runbook commands_cannot_reach_the_run"
    try:
        async with httpx.AsyncClient(verify=trusted, trust_env=False, timeout=_SECONDS) as http:
            answer = await http.get(url)
    except httpx.HTTPError as error:
        raise UnreachableError(f"{url} does not answer; {remedy}") from error
    if not (found := re.search(rf"(?m)^{FOLDED.metric}{{.*}} (\S+)", answer.text)):
        raise UnreachableError(f"{url} gave HTTP status {answer.status_code} without {FOLDED.metric}; {remedy}")
    return int(float(found[1]))


@asynccontextmanager
async def _attached(incident: Incident) -> AsyncIterator[RemoteRun]:
    run = await asyncio.to_thread(
        attach, incident.url, token_file=incident.token_file or None, verify=incident.ca_file or True, timeout=_SECONDS
    )
    try:
        yield run
    finally:
        run.detach()
