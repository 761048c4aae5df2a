"""The eight single widgets, and the traits that each has besides `ready` and `state`."""

from __future__ import annotations

from copy import deepcopy
from typing import Any

import traitlets

from streamweave_lab.engine.protocol import BasicRun
from streamweave_lab.jupyter.widgets.followers import WidgetFigures
from streamweave_lab.jupyter.widgets.single import SingleWidget
from streamweave_lab.status.incidents.standing import incidents_of


class Readiness(SingleWidget):
    """Shows whether a run is ready and why not, its incidents, and how it has ended. See `SingleWidget`."""

    _kind = "Readiness"

    reasons = traitlets.Tuple(read_only=True)
    """Why the run is not ready, in sentences; empty while it is ready."""
    findings = traitlets.Tuple(read_only=True)
    """The cause and the node of each finding, such as `("growing state", "dedup")`. The node may be None."""
    incidents = traitlets.Tuple(read_only=True)
    """The cause and the root of each alarming incident, worst first. Changes and muted incidents are left out."""

    def _traits_in(self, reading: WidgetFigures) -> dict[str, Any]:
        findings = tuple((each.cause, each.node) for each in reading.status.findings)
        incidents = tuple((each.cause, each.node) for each in incidents_of(reading.status) if each.is_alarming)
        own = {"reasons": reading.status.reasons, "findings": findings, "incidents": incidents}
        return super()._traits_in(reading) | own


class Throughput(SingleWidget):
    """Shows how fast the sources of a run bring items in, with a line of the last minutes. See `SingleWidget`."""

    _kind = "Throughput"

    items = traitlets.Int(read_only=True)
    """How many items the sources have brought in."""
    rate = traitlets.Float(None, allow_none=True, read_only=True)
    """Items a second, over the last five seconds. It is 0 after the end, and None while it is not known."""

    def _traits_in(self, reading: WidgetFigures) -> dict[str, Any]:
        return super()._traits_in(reading) | {"items": reading.items, "rate": reading.rate}


class _WithTable(SingleWidget):
    """A figure that can have a table below it."""

    def __init__(self, run: BasicRun, *, table: bool = False, layout: Any = None) -> None:
        if table:
            self._kind += " table"
        super().__init__(run, layout=layout)


class Backpressure(_WithTable):
    """Shows the bottleneck of a run. `table=True` adds how full and how blocked each edge is. See `SingleWidget`."""

    _kind = "Backpressure"

    bottleneck = traitlets.Unicode(None, allow_none=True, read_only=True)
    """The name of the node that slows the run down, or of an edge between shards; None if all nodes keep up."""

    def _traits_in(self, reading: WidgetFigures) -> dict[str, Any]:
        status = reading.status
        return super()._traits_in(reading) | {"bottleneck": status.bottleneck_node or status.bottleneck_edge}


class Frontier(_WithTable):
    """Shows how far the event time of a run has come. `table=True` adds that of each node. See `SingleWidget`."""

    _kind = "Frontier"

    frontier = traitlets.Float(None, allow_none=True, read_only=True)
    """The event time, in seconds, up to which all sinks have everything; None if there is none yet."""
    lag = traitlets.Float(None, allow_none=True, read_only=True)
    """The seconds by which the frontier is behind the newest event time; None without a frontier."""
    held_by = traitlets.Unicode(None, allow_none=True, read_only=True)
    """The name of the node that holds the frontier back, or None."""

    def _traits_in(self, reading: WidgetFigures) -> dict[str, Any]:
        own = {"frontier": reading.status.frontier, "lag": reading.lag, "held_by": reading.status.frontier_held_by}
        return super()._traits_in(reading) | own


class Nodes(SingleWidget):
    """Shows the table of a run's nodes, with the switch of modes. See `SingleWidget`.

    A click on a node shows it in each `Diagram` of the run.
    """

    _kind = "Nodes"

    errors = traitlets.Dict(read_only=True)
    """How many items each node has refused, by its name. Nodes without errors are left out."""

    def _traits_in(self, reading: WidgetFigures) -> dict[str, Any]:
        return super()._traits_in(reading) | {"errors": dict(reading.errors)}


class Diagram(SingleWidget):
    """Shows the live graph of a run, the switch of modes, and the chosen node's drawer. See `SingleWidget`."""

    _kind = "Diagram"


class Settings(SingleWidget):
    """Shows the form that changes the settings of a run and tunes its nodes. See `SingleWidget`."""

    _kind = "Settings"

    version = traitlets.Int(None, allow_none=True, read_only=True)
    """The version of the active configuration; None if the run has none."""
    values = traitlets.Dict(read_only=True)
    """The active settings, by name. Secrets are masked."""

    def _traits_in(self, reading: WidgetFigures) -> dict[str, Any]:
        config = reading.status.config
        if config is None:
            return super()._traits_in(reading) | {"version": None, "values": {}}
        return super()._traits_in(reading) | {"version": config.version, "values": deepcopy(config.values)}


class Controls(SingleWidget):
    """Shows the buttons that pause, reload, drain, checkpoint and suspend a run. See `SingleWidget`."""

    _kind = "Controls"
