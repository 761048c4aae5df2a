"""SetTime: give items a new event time in the middle of a graph.

The node only reads the times. The engine makes the watermarks from them, in the same way as for a source.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import Any, TypeVar

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.times import NamedTime, Zone, in_format, named_time_of, time_function
from streamweave_lab.graph.fields.uses import Use, use_of_time
from streamweave_lab.graph.items.date_formats import check_date_format
from streamweave_lab.graph.items.event_time import event_times
from streamweave_lab.graph.items.stopping import each_item
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.source import TimeOrigin, lag_and_idle_after
from streamweave_lab.helpers.durations import Duration, seconds_from_zero

T = TypeVar("T")


class SetTime(TimeOrigin, Step[T, T], TakesColumns):
    """Gives each item a new event time, and makes the watermark for the nodes after it. Items pass unchanged.

        sw.SetTime("timed", time="at", lag="5min")
        sw.SetTime("timed", time="stamp", date_format="%d/%m/%Y %H:%M:%S", zone="Europe/Berlin")

    Use it where the time is known only after a line is parsed or a message is unpacked. The source then needs no
    `time=`. If it has one, its event times, its lag and its idleness end here.

    The options are those of a source:

    - `time` is the name of a field, or a function of the item. Its value is a number of seconds, a datetime or ISO
      text. An item without a valid time leaves by the port `error`.
    - `date_format` is a format as for `.str.to_datetime`, for text such as "01/03/2024". It must include a year.
    - `zone` is the time zone of values that have none.
    - `lag` is how far the watermark stays behind the newest item. `run.lateness()` recommends a value.
    - `ahead` is how many seconds a time may be in the future. A later item leaves by `error`.
    - `idle_after` is the number of seconds without an item after which this node stops holding back the frontier.

    `advance_when_silent` lets event time follow the clock. The node counts as neither silent nor idle while a node
    upstream still works on items. `run.tune` changes `lag` and `idle_after`.

    There is one watermark for all items, so `lag` must also cover the disorder between files or partitions. On workers,
    this node and all nodes before it run on one shard, which keeps the order of the items.

    Raises: GraphError if `time` is neither a name nor a plain function, if `zone` is unknown, if `date_format` is no
    format or would give wrong times, as "%H:%M %p" does, or if a duration is negative.
    """

    checks_ahead = True

    def __init__(
        self,
        name: str,
        time: Callable[[T], float | datetime | str | None] | Names,
        *,
        zone: Zone | None = None,
        date_format: str | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        super().__init__(name)
        self.time = time_function(self, time, zone)
        if (read := picker(self, "time", time)) is None:
            raise GraphError(f"{self!r}: time= must be the name of a field or a function of an item, not None")
        self._read = read
        if date_format is not None:
            check_date_format(self, date_format, reads_event_time=True, zone=zone, takes_excel=False)
            named = named_time_of(self.time)
            self.time = time_function(self, lambda item: in_format(read(item), date_format), zone)
            vars(self.time)["formatted_time"] = named and named._replace(date_format=date_format)
        self.lag, self.idle_after = lag_and_idle_after(self, lag, idle_after)
        self.ahead = None if ahead is None else seconds_from_zero(self, "ahead", ahead)

    def __streamweave_facts__(self) -> Facts:
        named = named_time_of(self.time)
        return Facts(
            reads=(Read(self._read, Use.TEXT if named is None else use_of_time(named)),),
            sends="items",
            multiplies=False,
            depends_on_order=False,
            lineage="item",
            traits=("sets time",),
        )

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send the items with their new times. One that has none leaves by `error`."""
        items = batch.items
        times, errors = event_times(self.time, self.ahead, items)
        if errors:
            valid = []
            for index, item in enumerate(each_item(self, items, batch.times)):
                if index in errors:
                    self.reject(item, errors[index])
                else:
                    valid.append(index)
            items, times = [items[index] for index in valid], [times[index] for index in valid]
        self.send("out", items, times)

    def _time_for_columns(self) -> NamedTime | None:
        return named_time_of(self.time, or_formatted=True)

    def _fields_needed(self) -> frozenset[str] | str:
        named = self._time_for_columns()
        if named is None or named.expression._is_tuple:
            return "time= is not the name of one column"
        return super()._fields_needed()

    def _take_columns(self, columns: Any, times: Any) -> None:
        from streamweave_lab.columns.times import Times, named_seconds  # it imports NumPy

        named: Any = self._time_for_columns()  # it is set, or `_fields_needed` would have asked for rows
        times = Times(named_seconds(columns, named, self.ahead))
        self.send("out", columns, times)
