"""MapBatches: calls a function with a table of many rows.

In real time `engine/core/columns/map_batches.py` makes the calls in a thread. In virtual time the node makes them.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Literal, get_args

from streamweave_lab.config.model import Config
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.picking import is_named
from streamweave_lab.graph.items.stopping import stopper_of
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.on_columns import TakesColumns, items_at, times_of_results
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.installation import install_command
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.function_base import FunctionNode

if TYPE_CHECKING:
    from streamweave_lab.operators.map_batches.calls import TableCalls

Format = Literal["pandas", "polars", "arrow"]


class MapBatches(Step[Any, dict[str, Any]], FunctionNode, TakesColumns):
    """Calls `f` with a table of many rows, and sends the rows of the table that it returns.

        sw.MapBatches("score", lambda frame: frame.assign(p=frame["qty"] * 0.1))

    - `f` returns as many rows as it got, in their order, as a table of pandas, Polars or Arrow. It may add, change and
      drop columns. Each row gets the event time of its position, so do not sort. A sorted pandas frame is put back in
      order if it has kept its index. Other sorting is refused or gets a warning, if some column shows it by having its
      values in another order.
    - `format` says what `f` gets: "pandas", "polars", or "arrow" for a `pyarrow.Table`. In pandas, whole numbers and
      truth values with gaps have the types Int64 and boolean. NaN in an item, or from pandas, is a missing value.
      Nested dicts and lists reach pandas as copies of what they were, and leave it so. In Polars and Arrow they are
      structs and lists, which have the keys and types of all rows of the call; a column that `f` leaves alone goes on
      as it came.
    - `batch` is the most rows in one call. The node never waits for more, and gives a slow function fewer. So the
      result for a row must not depend on the other rows: use `Window` or `Rolling` for means, ranks and the like.
    - With `config=ShopConfig` the node calls `f(table, config)` with the current configuration.

    The items may come as columns, or as dicts or objects whose values Arrow can hold. `f` runs in a thread, so the
    kernel stays free. `run_to_end()` calls it directly. Dicts have no schema, so a column is of floats if some row of
    the call has a float there, and also in pandas while no row has had a value in it.

    If `f` raises, it is called again with each half of the rows, until the bad rows are found. These leave by `error`,
    and the others get their result from one more call. So `f` may get a row several times, and many bad rows take long.
    If that call fails too, or if `f` returns no table or another number of rows, all its rows leave by `error`.

    Raises: GraphError if an argument is out of range; MissingExtraError without the extra `tables`.
    """

    one_value = True
    keeps_times = True  # the thread lets no watermark overtake a row
    spread = "anywhere"
    _stores_fields = True
    _calls: TableCalls

    def __init__(
        self,
        name: str,
        f: Callable[..., Any],
        *,
        format: Format = "pandas",  # noqa: A002 - sources of messages call their option so too
        batch: int = 32_768,
        config: type[Config] | None = None,
    ) -> None:
        super().__init__(name)
        if is_named(f):
            raise GraphError(f"{self!r} needs a function of a table; for an expression, use sw.Assign")
        self._set_function(f, config)
        if format not in get_args(Format):
            raise GraphError(f'{self!r}: format must be "pandas", "polars" or "arrow", not {show(format, 80)}')
        if type(batch) is not int or batch < 1:
            raise GraphError(f"{self!r}: batch must be a whole number of at least 1, not {show(batch, 80)}")
        if format != "arrow" and find_spec(format) is None:
            raise GraphError(
                f'{self!r} needs the package {format}; give format="arrow", or run: {install_command(format)}'
            )
        with needing("MapBatches", "tables", "numpy", "pyarrow"):
            import_module("streamweave_lab.operators.map_batches.calls")
        self.format = format
        self.batch = batch

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=self._function_reads(),
            sends="values",
            multiplies=False,
            depends_on_order=False,
            lineage="item",
            takes_tables=True,
        )

    @property
    def logic(self) -> Callable[[Any], Any]:
        """The function called for a table, with the current configuration bound to it."""
        return self._logic

    def opened(self) -> None:
        """Begin without knowing the types of the columns."""
        from streamweave_lab.operators.map_batches.calls import TableCalls

        self._calls = TableCalls(self)
        self._reported: set[str] = set()

    def _report_doubts(self) -> None:
        """Give each warning of the calls once. Call this on the event loop."""
        for event in self._calls.doubts.copy().keys() - self._reported:
            self._reported.add(event)
            self.tell(event, f"{self.name}: {self._calls.doubts[event]}", "warning")

    def _fields_needed(self) -> frozenset[str]:
        return frozenset()

    def _ports_with_columns(self) -> tuple[str]:
        return ("out",)

    def _take_columns(self, columns: Any, times: Any) -> None:
        self.on_batch("in", Batch(columns, times))

    def on_batch(self, port: str, batch: Batch) -> None:
        """Call the function in this thread, and send its rows."""
        stopper = stopper_of(self)
        out, failed = self._calls.outcome(
            self._logic, [batch.items], ends_at_error=getattr(self._outbox, "fails_at_errors", False)
        )
        self._report_doubts()
        if failed and stopper.stops_at_errors:
            index, error = failed.pop()
            batch, rest = batch.split(index)
            stopper.given_back.append(rest)
            stopper.stops_for(rest.items[0], error, rest.times[0] if rest.times else None, is_inside=False)
        for (index, error), item in zip(failed, items_at(batch.items, dict(failed)), strict=True):
            self.reject(item, error, batch.times[index] if batch.times else None)
        self.send("out", out, times_of_results(out, batch.times, dict(failed)))
