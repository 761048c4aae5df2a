"""Find the Dask scheduler that the option `cluster=` names, and refuse one that anybody could use.

The option takes an address, a client or a cluster object. These are recognised by their attributes, so that this file
need not import Dask.
"""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol, TypeAlias
from urllib.parse import urlsplit

_ENCRYPTED_SCHEMES = ("tls", "wss", "gateway")
_PLAIN_SCHEMES = ("tcp", "ws", "streamweave")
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


class SchedulerAccess(NamedTuple):
    """How to reach a scheduler with a connection of our own, so that the user's object is never used or closed."""

    address: str
    security: Any = None
    """A `distributed.Security`; None for that of Dask's configuration."""


def scheduler_in(cluster: Cluster) -> SchedulerAccess:
    """Return the scheduler of an address, a client or a cluster object. Raises: TypeError, ValueError."""
    if isinstance(cluster, str):
        _check_address(cluster, f"cluster={cluster!r}")
        return SchedulerAccess(cluster)
    address = _address_of(cluster)
    _check_address(address, f"cluster=<{type(cluster).__name__} at {address}>")
    return SchedulerAccess(address, getattr(cluster, "security", None) or None)


def _address_of(cluster: Any) -> str:
    kind = type(cluster).__name__
    has_scheduler = not {"scheduler_address", "scheduler_info"}.isdisjoint(dir(cluster))
    if isinstance(cluster, type) or not has_scheduler:
        shown = f"the class {cluster.__name__}" if isinstance(cluster, type) else kind
        raise TypeError(
            f"cluster= takes the address of a Dask scheduler, a distributed.Client, or a cluster object such as "
            f"LocalCluster(), not {shown}; for a number of processes on this machine, use workers="
        )
    status = getattr(cluster, "status", None)
    if getattr(status, "name", status) in ("closing", "closed"):  # an enum for a cluster, a text for a client
        raise ValueError(f"cluster=: this {kind} is closed; make a new one")
    address = getattr(cluster, "scheduler_address", None)
    if not address:  # a client has it here
        address = getattr(getattr(cluster, "scheduler", None), "address", "")
    if not isinstance(address, str) or "://" not in address:
        raise ValueError(
            f"cluster=: this {kind} has no scheduler yet; start it first, with `await` if it is asynchronous"
        )
    return address


def _check_address(address: str, shown: str) -> None:
    """Raise ValueError for an address that cannot be used. The message begins with `shown`.

    A scheduler executes whatever it is sent, so on another machine it must have TLS.
    """
    parts = urlsplit(address)
    if parts.scheme == "inproc":
        raise ValueError(
            f"{shown}: its workers are threads of one process, and shards need processes; leave out processes=False, "
            f"or use workers="
        )
    if parts.scheme not in (*_ENCRYPTED_SCHEMES, *_PLAIN_SCHEMES) or not parts.hostname:
        raise ValueError(f"{shown} is not the address of a Dask scheduler, such as tls://scheduler:8786")
    if parts.scheme in _PLAIN_SCHEMES and parts.hostname not in _THIS_MACHINE:
        raise ValueError(
            f"{shown}: a scheduler without TLS lets anyone run code on its workers; start it "
            f"with --tls-ca-file, --tls-cert and --tls-key, and use tls://"
        )
