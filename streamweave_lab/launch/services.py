"""Add a service to a run: an HTTP server, an export of metrics, a configuration journal or a file watcher.

The run's methods of the same names call these functions, and describe the arguments. Each function imports its service
only when it is called, because most services need optional packages.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from streamweave_lab.durations import Duration
    from streamweave_lab.engine.base_run import BaseRun
    from streamweave_lab.launch.types import Export, Server, Watch


def serve(run: BaseRun, **options: Any) -> Server:
    """Serve the run's probes, metrics and verbs over HTTP."""
    from streamweave_lab.http.server import server

    return server.serve(run, **options)


def export(run: BaseRun, endpoint: str | None, **options: Any) -> Export:
    """Push the run's metrics to an OpenTelemetry collector."""
    from streamweave_lab.ops.metrics import otel

    return otel.export(run, endpoint, **options)


def keep_history(run: BaseRun, *arguments: Any) -> None:
    """Write the run's configuration versions to a journal file."""
    from streamweave_lab.ops.config import journal

    journal.keep_history(run, *arguments)


def watch_config(run: BaseRun, *, verify: Duration) -> Watch:
    """Reload the run's configuration whenever its files change."""
    from streamweave_lab.ops.config import watch

    return watch.watch_config(run, verify=verify)
