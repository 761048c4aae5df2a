"""Add a service to a run: an HTTP server, an export of metrics, a configuration journal or a file watcher.

The run's methods of the same names call these functions, and describe the arguments. Each function imports its service
only when it is called, because most services need optional packages.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.helpers.platforms import refuse_in_browser

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from os import PathLike

    from streamweave_lab.engine.base_run import BaseRun
    from streamweave_lab.engine.execution_parts import Reloads
    from streamweave_lab.helpers.durations import Duration
    from streamweave_lab.launch.types import Export, Limits, Server, Watch


def serve(
    run: BaseRun,
    *,
    host: str,
    port: int,
    token: str | None,
    token_file: str | PathLike[str] | None,
    certfile: str | PathLike[str] | None,
    keyfile: str | PathLike[str] | None,
    hosts: tuple[str, ...],
    limits: Limits | None,
    verify: Duration,
) -> Server:
    """Serve the run's probes, metrics and verbs over HTTP."""
    refuse_in_browser("serve()", "sockets")
    from streamweave_lab.http.server import server

    return server.serve(
        run,
        host,
        port,
        token=token,
        token_file=token_file,
        certfile=certfile,
        keyfile=keyfile,
        hosts=hosts,
        limits=limits,
        verify=verify,
    )


def export(
    run: BaseRun, endpoint: str | None, *, every: Duration | None, headers: Mapping[str, str] | None, ports: int | None
) -> Export:
    """Push the run's metrics to an OpenTelemetry collector."""
    from streamweave_lab.ops.metrics import otel

    return otel.export(run, endpoint, every=every, headers=headers, ports=ports)


def keep_history(run: BaseRun, path: str | PathLike[str], reloads: Reloads, emit: Callable[..., object]) -> None:
    """Write the run's configuration versions to a journal file."""
    from streamweave_lab.ops.config import journal

    with run.changes.first_version_lock:
        journal.keep_history(run, path, reloads, emit)


def watch_config(run: BaseRun, *, verify: Duration) -> Watch:
    """Reload the run's configuration whenever its files change."""
    from streamweave_lab.ops.config import watch

    return watch.watch_config(run, verify=verify)
