"""The directive `{metrics}`: every metric that a run exports, as a table."""

from __future__ import annotations

from docutils import nodes
from sphinx.application import Sphinx
from sphinx.util.docutils import SphinxDirective

from streamweave_lab.ops.metrics.series_limit import FOLDED
from streamweave_lab.status.metrics import FAMILIES, Family

SUFFIXES = {"counter": "_total", "info": "_info"}


class MetricsTable(SphinxDirective):
    """List the metrics with their names in Prometheus and in OpenTelemetry."""

    def run(self) -> list[nodes.Node]:
        """Write a row for each metric, in the order in which they are exported."""
        head = ["| Prometheus | type | labels | OpenTelemetry, unit | meaning |", "|---|---|---|---|---|"]
        return self.parse_text_to_nodes("\n".join([*head, *map(row, [*FAMILIES, FOLDED])]))


def row(family: Family) -> str:
    """Return the row of a metric, as Markdown."""
    name = family.metric + SUFFIXES.get(family.kind, "")
    labels = ", ".join(family.labels) or "–"
    return f"| `{name}` | {family.kind} | {labels} | `{family.instrument}` {family.unit} | {family.what} |"


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.add_directive("metrics", MetricsTable)
    return {"parallel_read_safe": True}
