"""Let a node show what it holds as a table or a chart. These are made in the package `jupyter`."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypeVar
from weakref import ref

from streamweave_lab.views.display import chart_of, table_of

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from streamweave_lab.config.secrets import Secrets
    from streamweave_lab.graph.items.redaction import Redact
    from streamweave_lab.views.types import Chart, Table

N = TypeVar("N")

ROWS = 20
"""How many rows a table shows at a time, by default."""
ATTACH_AGAIN = "For those of the next run, call sw.attach again."
"""What the tables and charts of an attached run say after its end."""


class RunTrouble(Protocol):
    """The failure and the losses of a run, as `status/diagnosis/trouble.py` tells them."""

    def sentences(self) -> dict[str, str]:
        """Return the sentences "failure" and "losses"; each only if there is something to say."""

    def warn(self) -> None:
        """Show them as a warning, once."""


class Remote(Protocol):
    """The rows of a node in another process, as `http/client/remote_tables.py` asks for them."""

    is_history: bool
    """Whether the node is a Collect."""

    def ask(self, path: str, query: Mapping[str, Any], *, patient: bool = False) -> Any:
        """Return the answer of an endpoint. The thread of an event loop waits only briefly, unless it is `patient`.

        Raises: RemoteError; NotHereError.
        """

    def misfit(self, arguments: Mapping[str, Any]) -> str:
        """Return why the arguments of a "table" or a "chart" do not fit; "" if they do, or if nothing answers."""

    def columns(self) -> dict[Any, list[Any]]:
        """Return all values. Raises: RemoteError; ValueError if they are too many."""

    def noted(self, note: str) -> str:
        """Return the note of a table or a chart, after a sentence that tells of a restart or of the end."""


@dataclass(frozen=True)
class Origin:
    """The run that a node came from, and its rules for showing items. The node may outlive the run."""

    run: ref[Any]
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
    """The node on each shard, if it was gathered from several."""

    def __reduce__(self) -> tuple[Any, ...]:
        """Become None in a pickled node, which belongs to no run."""
        return type(None), ()

    @property
    def ended(self) -> bool:
        """Whether the run has ended."""
        run = self.run()
        return run is None or bool(run.settled)


class Tabular:
    """A node that a notebook shows as a table."""

    _table_origin: Origin | None = None

    def table(
        self, *, sort: str | None = None, descending: bool = False, bars: str | None = None, rows: int = ROWS
    ) -> Table:
        """Return what this node holds as a table for a notebook. It follows the run while you look at it.

            run["board"].table(sort="delay", descending=True, bars="delay")

        `sort` names the column that orders the rows, and `bars` a column of numbers to draw as bars. `rows` is how many
        rows are shown at a time, at most 200. The table shows only what the graph's `redact` allows.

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

        `x`, `y` and `by` name columns of the node's table. Each `y` and each value of `by` is a series; `by=[]` gives
        just one. What you leave out is chosen from the first rows. A histogram has at most `bins` bars. `color` is a
        colour or a list of them. Other `options` go to `bokeh.plotting.figure`, and `chart.figure` is that figure. The
        chart shows only what the graph's `redact` allows. In a notebook, a call whose result you do not use shows the
        chart, also in the middle of a cell.

        Raises: NotRunningError on a drawing; ValueError for an argument that does not fit the items;
        MissingExtraError without the extra `console`.
        """
        return chart_of(self, sys._getframe().f_back, x=x, y=y, by=by, kind=kind, bins=bins, options=options)

    def to_pandas(self) -> Any:
        """Return what this node holds now as a new pandas DataFrame, with a column for each field of the items.

        Window results have datetimes as `start` and `end`, a ranking has a row for each item, and an item without
        fields is in the column `value`. Polars and DuckDB read the same table: `polars.DataFrame(run["out"])`.
        If the run has failed or has dropped items, one RuntimeWarning says so.

        An attached run sends only what its `redact` allows, and at most 1,000,000 rows and 100 MB.

        Raises: NotRunningError on a drawing; ValueError for a window whose times no datetime can hold, or if an
        attached run has more than it sends; UnreachableError if its process does not answer.
        """
        from streamweave_lab.operators.values.dataframes import data_frame_of  # it imports the subclasses

        return data_frame_of(self)

    if not TYPE_CHECKING:  # a `__getattr__` would slow down every attribute of a sink

        @property
        def to_polars(self) -> Any:
            """Does not exist: write `polars.DataFrame(run["out"])`."""
            raise AttributeError(f"{self!r} has no to_polars; write polars.DataFrame(run[{self.name!r}])", name=None)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Return the table of `to_pandas` as an Arrow stream. A column whose values have no common type is text."""
        from streamweave_lab.operators.values.dataframes import arrow_table_of  # it imports the subclasses

        return arrow_table_of(self).__arrow_c_stream__(requested_schema)

    def _repr_mimebundle_(self, **_: Any) -> Any:
        if self._table_origin is None or hasattr(self, "_repr_html_"):  # a drawing, or a subclass with its own look
            return None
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
    """Return `node`, which now knows the run that its table must follow."""
    if isinstance(node, Tabular) and (copied or node._table_origin is None or node._table_origin.run() is not run):
        columns, resent = _expected_columns(node, run.graph), _follows_resending(node, run.graph)
        parts = parts if len(parts) > 1 and hasattr(node, "_state_views") else ()
        node._table_origin = Origin(
            ref(run), run.graph.redact, secrets, copied, trouble(), columns, resent, parts=parts
        )
    return node


def _expected_columns(node: Any, graph: Any) -> list[str]:
    senders = [edge.source for edge in graph.edges if edge.target.node.name == node.name]
    layouts = [getattr(port.node, "_row_layout", None) for port in senders if port.name == "out"]
    return [name for layout in layouts if layout for name in layout.names]


def _follows_resending(node: Any, graph: Any) -> bool:
    before, found = {node.name}, 0
    while found < len(before):
        found = len(before)
        before |= {edge.source.node.name for edge in graph.edges if edge.target.node.name in before}
    options = (getattr(graph[name], "_options", None) for name in before)  # the module of Window imports this one
    return any(getattr(each, "resends", False) for each in options)
