"""Tabular: the mixin that lets a sink or keyed node show what it holds as a table, a chart or a DataFrame.

A user calls `run["name"].table()`, `.plot()` or `.to_pandas()`. The methods here only forward to the code that makes
these. That code must know the node's run, so `run["name"]` calls `from_run`, which gives the node a `NodeOrigin`. The
node that was put into the graph (the "drawing") has none, and holds nothing.

An "attached" run is one in another process, reached with `sw.attach`; its rows come through `Remote`. A graph's
`redact` is the user's function that hides private data.
"""

from __future__ import annotations

import sys
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypeVar, cast
from weakref import ref

from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.to_jupyter.display import chart_of, table_of

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from streamweave_lab.config.secrets import Secrets
    from streamweave_lab.graph.items.redaction import Redact
    from streamweave_lab.to_jupyter.types import Chart, NodeTable

N = TypeVar("N")

ROWS = 20
"""How many rows a table shows at a time, by default."""
ATTACH_AGAIN = "For those of the next run, call sw.attach again."
"""The hint that the tables and charts of an attached run show after its end."""


class RunTrouble(Protocol):
    """Describes the failure of a run and the items that it has lost, so that nobody takes its results as complete."""

    def sentences(self) -> dict[str, str]:
        """Return the sentences "failure" and "losses"; each only if there is something to say."""

    def warn(self) -> None:
        """Show them as a warning, once."""


class Remote(Protocol):
    """The client that fetches the rows of a node in another process over HTTP."""

    is_history: bool
    """Whether the node is a Collect, whose rows only grow."""

    def ask(self, path: str, query: Mapping[str, Any], *, patient: bool = False) -> Any:
        """Return the answer of an endpoint. The thread of an event loop waits only briefly, unless it is `patient`.

        Raises: RemoteError; NotHereError.
        """

    def misfit(self, arguments: Mapping[str, Any]) -> str:
        """Return why the arguments of a "table" or a "chart" are invalid; "" if they are valid, or nothing answers."""

    def columns(self) -> dict[Any, list[Any]]:
        """Return all values. Raises: RemoteError; ValueError if they are too many."""

    def noted(self, note: str) -> str:
        """Return the note under a table or chart, preceded by a sentence if the run has restarted or ended."""


@dataclass(frozen=True)
class NodeOrigin:
    """The run that a node came from, and its rules for showing items. The node may outlive the run."""

    run: ref[Any]
    """A weak reference, so that the node does not keep its run alive."""
    redact: Redact
    secrets: Secrets
    copied: bool
    """Whether the node is a copy, so that newer items are only in the next `run["name"]`."""
    trouble: RunTrouble
    columns: Sequence[str]
    """The columns that the node will have, if several aggregates send their rows straight to it."""
    resent: bool = False
    """Whether a window before the node sends early results, or sends results again for late items."""
    remote: Remote | None = None
    """Where the rows of an attached run come from. They arrive redacted."""
    parts: Sequence[Any] = ()
    """If the run has several shards (copies of the graph) and this node merges theirs: the node on each shard."""

    def __reduce__(self) -> tuple[Any, ...]:
        """Become None in a pickled node, which belongs to no run."""
        return type(None), ()

    @property
    def ended(self) -> bool:
        """Whether the run has ended."""
        run = self.run()
        return run is None or bool(run.settled)  # it has ended, and its losses are counted


class Tabular:
    """A node that a notebook shows as a table."""

    _table_origin: NodeOrigin | None = None

    def table(
        self, *, sort: str | None = None, descending: bool = False, bars: str | None = None, rows: int = ROWS
    ) -> NodeTable:
        """Return what this node holds as a table for a notebook. It follows the run while you look at it.

            run["board"].table(sort="delay", descending=True, bars="delay")

        `sort` names the column that orders the rows, and `bars` a column of numbers to draw as bars. `rows` is how many
        rows are shown at a time, at most 200. The table shows only what the graph's `redact` allows.

        The columns depend on the items, and `Latest` and `TopK` add their `key`:

        - Dicts, named tuples, dataclasses and pydantic models have their fields, except those with `repr=False`.
        - Tuples have `0`, `1` and so on.
        - Results of windows have `key`, `start`, `end`, and either `value` or `count` and `items`.
        - Refused items have `node`, `time`, `error_type`, `error`, the columns of the item, and the whole `item`.
          If the item has a column with one of these names, it gets an underscore, as in `time_`.
        - Everything else, and a class with its own `__repr__`, has the one column `value`.

        A table shows at most 40 columns, and 200 characters of a value. Numbers are rounded; hover for the exact value.
        A `Collect` shows its newest items first while its run is active. A table on the screen is read once a second.
        Sorting looks at every item, and on a cluster the node's whole state is decoded; such a table is updated less
        often, and says so. On GitHub and in nbconvert, only a table that was shown after the end of its run has rows.

        Raises: NotRunningError on a drawing; ValueError for an argument that does not fit the items.
        """
        return table_of(self, sort=sort, descending=descending, bars=bars, rows=rows)

    def plot(
        self,
        x: str | None = None,
        y: str | Sequence[str] | None = None,
        *,
        by: str | Sequence[str] | None = None,
        kind: Literal["line", "points", "scatter", "bar", "hist"] | None = None,
        bins: int = 40,
        **options: Any,
    ) -> Chart:
        """Return what this node holds as a Bokeh chart for a notebook. It follows the run while you look at it.

            run["out"].plot(x="start", y="mean", by="sensor", title="Temperature", height=400)

        `x`, `y` and `by` name columns of the node's table; `y` and `by` may be lists. Each `y` and each value of `by`
        is a series; `by=[]` gives just one. What you leave out is chosen from the rows. A misspelt name raises an
        error, or is reported in the chart if the node was still empty. The chart shows only what the graph's `redact`
        allows. In a notebook, a call whose result you do not use shows the chart, also in the middle of a cell.

        `kind` is one of these:

        - "line" is chosen for a `Collect` over a time, a rising number or the row number. A missing value, such as the
          mean of an empty window, is a gap; among thousands of points a short gap shows only when you zoom in.
        - "points" is chosen for other numbers in `x`.
        - "bar" is chosen for `Latest`, `TopK` and text in `x`. It shows the newest value of each label, or without
          numbers the count of its rows.
        - "hist" counts `y` in at most `bins` bins of a round width.

        Times are datetimes, dates, ISO text, and the `start` and `end` of windows; the axis has the UTC offset of the
        first row. Results of windows get a line for each key.

        `color` is a colour or a list of them; without it the colours follow JupyterLab's theme. Other `options`, such
        as `y_range=(0, 40)`, go to `bokeh.plotting.figure`. `chart.figure` is that figure, in which a series has no
        renderers before its first row.

        A chart has at most 20 series, and bars for the 40 labels with the largest values. It draws at most 8,000
        points, and 2,000 for each line. Beyond that a line keeps the lowest and the highest point of each short
        stretch, so no spike is lost, and points close to others are left out. A zoom fetches the detail as long as you
        keep the run, and stays while points arrive.

        A chart on the screen is updated up to four times a second. Of a `Collect`, a thread reads only the new rows,
        and keeps about 25 bytes for each point. A `Latest`, a `TopK` and any node on workers are read as a whole, for a
        tenth of the time. So a large one is redrawn less often, and until the run ends its rows may be from different
        moments.

        Raises: NotRunningError on a drawing; ValueError for an argument that does not fit the items;
        MissingExtraError without the extra `console`.
        """
        return chart_of(self, sys._getframe().f_back, x=x, y=y, by=by, kind=kind, bins=bins, options=options)

    def to_pandas(self) -> Any:
        """Return what this node holds now as a new pandas DataFrame, with a column for each field of the items.

        Window results have datetimes as `start` and `end`, a ranking has a row for each item, and an item without
        fields is in the column `value`. Refused items have `node`, `item`, `error`, `time` and `error_type`, and then
        the columns of the item, as in `table`. Polars and DuckDB read the same table: `polars.DataFrame(run["out"])`.
        If the run has failed or has dropped items, one RuntimeWarning says so.

        An attached run sends only what its `redact` allows, and at most 1,000,000 rows and 100 MB.

        Raises: NotRunningError on a drawing; ValueError for a window whose times no datetime can hold, or if an
        attached run has more than it sends; UnreachableError if its process does not answer.
        """
        from streamweave_lab.operators.contents.dataframes import data_frame_of  # it imports the subclasses

        return data_frame_of(self)

    if not TYPE_CHECKING:  # this only gives a hint; a `__getattr__` would slow down every attribute of a sink

        @property
        def to_polars(self) -> Any:
            """Does not exist: write `polars.DataFrame(run["out"])`."""
            raise AttributeError(f"{self!r} has no to_polars; write polars.DataFrame(run[{self.name!r}])", name=None)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Return the table of `to_pandas` as an Arrow stream. A column whose values have no common type is text."""
        from streamweave_lab.operators.contents.dataframes import arrow_table_of  # it imports the subclasses

        return arrow_table_of(self).__arrow_c_stream__(requested_schema)

    def _repr_mimebundle_(self, **_: Any) -> Any:
        if self._table_origin is None or hasattr(self, "_repr_html_"):  # a drawing, or a subclass with its own HTML
            return {"text/plain": repr(self)}  # marimo fails on None
        data, metadata = Tabular.table(self)._repr_mimebundle_()
        return data | {"text/plain": repr(self)}, metadata


def from_run(
    node: N,
    run: Any,
    secrets: Secrets,
    trouble: Callable[[], RunTrouble],
    *,
    copied: bool = False,
    parts: Sequence[N] = (),
) -> N:
    """Give a Tabular node the NodeOrigin that ties its tables and charts to `run`, and return the node.

    `copied` and `parts` are as in `NodeOrigin`. `trouble` is called only if a new NodeOrigin is needed.
    """
    if not isinstance(node, Tabular):
        return node
    origin = node._table_origin
    is_up_to_date = not copied and origin is not None and origin.run() is run
    if not is_up_to_date:
        columns = _expected_columns(node, run.graph)
        resent = any(facts_of(each).resends for each in nodes_before(run.graph, cast(Any, node).name))
        is_keyed_on_shards = len(parts) > 1 and hasattr(node, "_state_views")  # nodes with state by key have it
        shard_nodes = parts if is_keyed_on_shards else ()
        node._table_origin = NodeOrigin(
            ref(run), run.graph.redact, secrets, copied, trouble(), columns, resent, parts=shard_nodes
        )
    return node


def _expected_columns(node: Any, graph: Any) -> list[str]:
    """Return the columns of the aggregate rows that a Window or Reduce sends straight to `node`."""
    senders = [edge.source for edge in graph.edges if edge.target.node.name == node.name]
    return [name for port in senders if port.name == "out" for name in facts_of(port.node).columns or ()]
