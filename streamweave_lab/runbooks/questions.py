"""Read-only queries that runbook notebooks send to a running service, for facts that its Status document lacks.

Each takes the notebook's `Incident`, which has the service's address and token. They ask why requests fail, what a
reload of the configuration would change, which configurations there have been, and whether metrics are incomplete.
"""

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
from streamweave_lab.runbooks.diagnose.gathering import obstacle_of
from streamweave_lab.runbooks.incident import Incident
from streamweave_lab.status.incidents.incident import Edit

_TIMEOUT_SECONDS = 30
_SUSPECT_SECONDS = 60
"""A change is suspected if a trouble begins within this time after it."""


async def obstacle(incident: Incident) -> str | None:
    """Return what keeps requests from reaching the run, such as "token" or "proxy"; None if they reach it."""
    try:
        # A file that the Incident does not name is "". Then the environment's token and the usual certificates apply.
        bearer = client.bearer(None, incident.token_file or None)
        await read_status(incident.url, bearer, client.trusted(incident.ca_file or True), _TIMEOUT_SECONDS)
    except RemoteError as error:
        return obstacle_of(error)
    return None


async def planned_reload(incident: Incident) -> Plan:
    """Return what a reload would change, and why it would be refused. Raises: RemoteError."""
    # `answering` returns the service's Status.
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


async def change_before(incident: Incident, began_at: float | None, after: Edit | None = None) -> Version | None:
    """Return the configuration change that has probably caused a trouble which began at the wall time `began_at`.

    That is the version in force, if a rollback would undo it, and the trouble began within a minute after it or the
    run's incident names it as `after`. Otherwise this returns None.
    """
    last = next((version for version in await versions(incident) if version.was_in_force), None)
    # Only an applied change can be rolled back. The run's first configuration has the outcome "started".
    if last is None or last.outcome != "applied" or began_at is None:
        return None
    if last.restores:  # it is a rollback itself, and a second one would go back one version more
        return None
    is_named = after is not None and after.version == last.version
    return last if is_named or 0 <= began_at - last.at <= _SUSPECT_SECONDS else None


async def folded_nodes(incident: Incident) -> int:
    """Return how many nodes the metrics combine as "(others)", to limit their size. Raises: UnreachableError."""
    url, trusted = f"{incident.url}/metrics", client.trusted(incident.ca_file or True)
    remedy = "follow the runbook commands_cannot_reach_the_run"
    try:
        async with httpx.AsyncClient(verify=trusted, trust_env=False, timeout=_TIMEOUT_SECONDS) as http:
            answer = await http.get(url)
    except httpx.HTTPError as error:
        raise UnreachableError(f"{url} does not answer; {remedy}") from error
    # Find the line `name{labels} value` of that metric.
    if not (match := re.search(rf"(?m)^{FOLDED.metric}{{.*}} (\S+)", answer.text)):
        raise UnreachableError(f"{url} gave HTTP status {answer.status_code} without {FOLDED.metric}; {remedy}")
    return int(float(match[1]))


@asynccontextmanager
async def _attached(incident: Incident) -> AsyncIterator[RemoteRun]:
    """Connect to the run for the duration of a block."""
    run = await asyncio.to_thread(
        attach,
        incident.url,
        token_file=incident.token_file or None,
        verify=incident.ca_file or True,
        timeout=_TIMEOUT_SECONDS,
    )
    try:
        yield run
    finally:
        run.detach()
