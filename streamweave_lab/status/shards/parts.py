"""Decide which part of a cluster is broken. The console, the commands, /cluster and the metrics all ask `broken_parts`.

A cluster has two servers: the store and the scheduler. Its processes are the coordinator, standbys and workers, and
each has one link to each server. `ClusterStatus.parts` says of each link whether it works, or that this is not known.
"""

from __future__ import annotations

from dataclasses import dataclass

from streamweave_lab.status.document import PartStatus, Status
from streamweave_lab.status.ending import ENDED

SERVERS = ("store", "scheduler")


@dataclass(frozen=True)
class BrokenPart:
    """A server that no process is known to reach, or a process that does not reach a server."""

    role: str
    name: str
    link: str
    """The server that a process lacks: "store", "scheduler" or "both". Of a server it is "all"."""
    text: str
    """A sentence with the problem and its remedy."""
    is_alive: bool = False
    """Whether it is a process that is known to run, so that only its link is broken."""


def broken_parts(status: Status) -> tuple[BrokenPart, ...]:
    """Return what is broken in a run that has not ended, servers first. An unknown link never counts as broken."""
    if status.cluster is None or status.state in ENDED:
        return ()
    parts = status.cluster.parts
    servers = [_broken_server(part, parts[0]) for part in parts if part.role in SERVERS and _is_away(part.role, parts)]
    away = {server.role for server in servers}
    processes = [_broken_process(part, parts) for part in parts if _unreached_by(part) - away]
    return (*servers, *processes)


def links_of(part: PartStatus) -> dict[str, bool | None]:
    """Return for each server whether a process reaches it; None where that is not known."""
    return {"store": part.reaches_store, "scheduler": part.reaches_scheduler}


def is_of_standby(status: Status) -> bool:
    """Return whether a standby has made the Status. If it has ended, that says nothing about the run."""
    return status.cluster is not None and status.cluster.role == "standby"


def stands_by(status: Status) -> bool:
    """Return whether the Status is that of a standby that waits for its turn."""
    return is_of_standby(status) and status.state not in ENDED


def _unreached_by(part: PartStatus) -> set[str]:
    return {server for server, works in links_of(part).items() if works is False}


def _is_reached(server: str, parts: tuple[PartStatus, ...]) -> bool:
    return any(links_of(part)[server] for part in parts)


def _is_away(server: str, parts: tuple[PartStatus, ...]) -> bool:
    """Return whether the reporting process has grounds to suspect a server, and not only its own links."""
    reporter = parts[0]
    if reporter.role == "standby":  # it does not hear the workers, which may well reach the server
        return False
    return _unreached_by(reporter) == {server} and not _is_reached(server, parts)


def _broken_server(server: PartStatus, reporter: PartStatus) -> BrokenPart:
    text = (
        f"no process is known to reach the {server.role} {server.name}; "
        f"check that it runs, and then the network between it and {reporter.name}"
    )
    return BrokenPart(server.role, server.name, "all", text)


def _broken_process(process: PartStatus, parts: tuple[PartStatus, ...]) -> BrokenPart:
    unreached = _unreached_by(process)
    link = "both" if len(unreached) > 1 else unreached.pop()
    is_alive = process is parts[0] or any(links_of(process).values())
    if not is_alive:
        problem = "is silent: it is dead, frozen or cut off; check its host, and start it again or replace it"
    elif link == "both":
        problem = "reaches neither the store nor the scheduler; check the network of its host, and that both run"
    elif _is_reached(link, parts):
        problem = f"does not reach the {link}, but others do; check that process, its login and its way to the {link}"
    else:
        problem = f"does not reach the {link}, and it is not known whether others do; check its way to the {link}"
    return BrokenPart(process.role, process.name, link, f"the {process.role} {process.name} {problem}", is_alive)
