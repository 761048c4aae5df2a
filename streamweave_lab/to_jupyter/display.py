"""Show a run, a node or a trace: as a console, report, table or chart. Also connect runs to a Jupyter kernel.

The package `jupyter` does the work. Each function imports its part only when it is called, so a program that shows
nothing needs neither ipywidgets nor Bokeh.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from streamweave_lab.helpers.extras import needing, optional

if TYPE_CHECKING:
    from os import PathLike
    from pathlib import Path
    from types import FrameType

    from streamweave_lab.to_jupyter.types import Chart, NodeTable, TracePicture


def run_bundle(run: Any) -> Any:
    """Return the MIME bundle of a run: its live console, and text and HTML for pages without a kernel."""
    from streamweave_lab.jupyter import display

    return display.run_bundle(run)


def write_report(run: Any, path: str | PathLike[str]) -> Path:
    """Write the HTML report of a run, and return its path. Raises: OSError."""
    from streamweave_lab.jupyter.report import page

    return page.write_report(run, path)


def table_of(node: Any, **arguments: Any) -> NodeTable:
    """Return the live table of a node, for the arguments of its method `table`."""
    from streamweave_lab.jupyter.tables import table

    return table.table_of(node, **arguments)


def chart_of(node: Any, caller: FrameType | None, **arguments: Any) -> Chart:
    """Return the live chart of a node, for the arguments of its method `plot`.

    `caller` is the frame that has called `plot`. If it throws the result away, the chart is shown at once.
    """
    with needing("a chart", "console"):
        from streamweave_lab.jupyter.charts import chart, discarded

    new_chart = chart.chart_of(node, **arguments)
    discarded.show_if_discarded(new_chart, caller)
    return new_chart


def picture_of(traces: list[Any], caller: FrameType | None) -> TracePicture:
    """Return the picture of traces side by side. `caller` is as for a chart."""
    with needing("the picture of a trace", "console"):
        from streamweave_lab.jupyter.trace import widget
    from streamweave_lab.jupyter.charts import discarded

    picture = widget.TracePicture(traces)
    discarded.show_if_discarded(picture, caller)
    return picture


def hook_this_kernel() -> None:
    """Have this process, which must be a kernel, show its runs and end them when it shuts down."""
    with optional("its hooks in the kernel"):
        from streamweave_lab.jupyter import extension

        extension.hook_this_kernel()


def load_extension(ipython: Any) -> None:
    """Add the `%weave` magic to a shell, and end runs when its kernel shuts down."""
    from streamweave_lab.jupyter import extension

    extension.load_ipython_extension(ipython)


def unload_extension(ipython: Any) -> None:
    """Undo `load_extension`."""
    from streamweave_lab.jupyter import extension

    extension.unload_ipython_extension(ipython)
