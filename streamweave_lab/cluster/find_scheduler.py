"""Find the Dask scheduler that `cluster=` names, and refuse one that anybody could use."""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol, TypeAlias
from urllib.parse import urlsplit

_ENCRYPTED = ("tls", "wss", "gateway")
_PLAIN = ("tcp", "ws", "streamweave")
_THIS_MACHINE = ("localhost", "127.0.0.1", "::1")


class DaskCluster(Protocol):
    """A cluster object, such as `distributed.LocalCluster`."""

    @property
    def scheduler_address(self) -> str:
        """The address of its scheduler."""


class DaskClient(Protocol):
    """A `distributed.Client`."""

    def scheduler_info(self) -> Any:
        """Describe its scheduler."""


Cluster: TypeAlias = str | DaskClient | DaskCluster
"""The values that `cluster=` accepts."""


class Scheduler(NamedTuple):
    """How to reach a scheduler with a connection of our own, so that the user's object is never used or closed."""

    address: str
    security: Any = None
    """A `distributed.Security`; None for that of Dask's configuration."""


def scheduler_in(cluster: Cluster) -> Scheduler:
    """Return the scheduler of an address, a client or a cluster object. Raises: TypeError, ValueError."""
    if isinstance(cluster, str):
        _check_address(cluster, f"cluster={cluster!r}")
        return Scheduler(cluster)
    address = _address_of(cluster)
    _check_address(address, f"cluster=<{type(cluster).__name__} at {address}>")
    return Scheduler(address, getattr(cluster, "security", None) or None)


def _address_of(cluster: Any) -> str:
    kind = type(cluster).__name__
    if isinstance(cluster, type) or not {"scheduler_address", "scheduler_info"} & {*dir(cluster)}:
        given = f"the class {cluster.__name__}" if isinstance(cluster, type) else kind
        raise TypeError(
            f"cluster= takes the address of a Dask scheduler, a distributed.Client, or a cluster object such as "
            f"LocalCluster(), not {given}; for a number of processes on this machine, use workers="
        )
    status = getattr(cluster, "status", None)
    if getattr(status, "name", status) in ("closing", "closed"):
        raise ValueError(f"cluster=: this {kind} is closed; make a new one")
    address = getattr(cluster, "scheduler_address", None) or getattr(getattr(cluster, "scheduler", None), "address", "")
    if not isinstance(address, str) or "://" not in address:
        raise ValueError(
            f"cluster=: this {kind} has no scheduler yet; start it first, with `await` if it is asynchronous"
        )
    return address


def _check_address(address: str, given: str) -> None:
    """Raises: ValueError for a scheduler without TLS on another machine, because it executes whatever it is sent."""
    parts = urlsplit(address)
    if parts.scheme == "inproc":
        raise ValueError(
            f"{given}: its workers are threads of one process, and shards need processes; leave out processes=False, "
            f"or use workers="
        )
    if parts.scheme not in (*_ENCRYPTED, *_PLAIN) or not parts.hostname:
        raise ValueError(f"{given} is not the address of a Dask scheduler, such as tls://scheduler:8786")
    if parts.scheme in _PLAIN and parts.hostname not in _THIS_MACHINE:
        raise ValueError(
            f"{given}: a scheduler without TLS lets anyone run code on its workers; start it "
            f"with --tls-ca-file, --tls-cert and --tls-key, and use tls://"
        )
