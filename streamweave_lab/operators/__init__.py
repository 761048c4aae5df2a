"""The ready-made nodes of a graph, such as Map, Window and the joins.

Read `map.py` first: it has the simplest nodes. `clocked/` has those that wait for the clock, `combining/` the joins,
`reshaping/` the nodes that change columns, `windows/` the windows and aggregates, and `replay/` the source for
iterables. `keyed/` keeps state by key, `contents/` inspects that state, and `values/` copies and converts values.

A program needs only a few nodes, so `__getattr__` below imports each on first use.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from streamweave_lab.operators.calls.call import Call
    from streamweave_lab.operators.calls.failures import transient
    from streamweave_lab.operators.calls.rate import Rate
    from streamweave_lab.operators.changes.join import Join
    from streamweave_lab.operators.changes.table import ChangeLog, Table
    from streamweave_lab.operators.clocked.batches import Batches
    from streamweave_lab.operators.clocked.delay import Delay
    from streamweave_lab.operators.clocked.retry import Retry
    from streamweave_lab.operators.clocked.throttle import Debounce, Throttle
    from streamweave_lab.operators.combining.combine_latest import CombineLatest
    from streamweave_lab.operators.combining.enrich import Enrich
    from streamweave_lab.operators.combining.join import IntervalJoin, WindowJoin
    from streamweave_lab.operators.combining.merge import Merge, Zip
    from streamweave_lab.operators.dead_letters.node import DeadLetters
    from streamweave_lab.operators.expect import Expect
    from streamweave_lab.operators.keyed.keyed_step import KeyedStep, Timer
    from streamweave_lab.operators.keyed.per_key import PerKey
    from streamweave_lab.operators.keyed.standings import Ranking
    from streamweave_lab.operators.map import Filter, FlatMap, Map, MapAsync
    from streamweave_lab.operators.map_batches.node import MapBatches
    from streamweave_lab.operators.reduce import Reduce
    from streamweave_lab.operators.replay.replay import Replay
    from streamweave_lab.operators.reshaping.assign import Assign
    from streamweave_lab.operators.reshaping.lookup import Lookup
    from streamweave_lab.operators.reshaping.select import Select
    from streamweave_lab.operators.rolling.rolling import Rolling, previous
    from streamweave_lab.operators.route import Iterate, Route
    from streamweave_lab.operators.set_time import SetTime
    from streamweave_lab.operators.sinks import Collect, Count, ForEach, Latest
    from streamweave_lab.operators.take import Deduplicate, Sample, Take
    from streamweave_lab.operators.top_k import TopK
    from streamweave_lab.operators.windows.folds.folds import (
        Fold,
        WindowResult,
        bottom,
        count,
        count_distinct,
        first,
        fold,
        last,
        max,  # noqa: A004 - read as sw.max
        max_by,
        mean,
        min,  # noqa: A004 - read as sw.min
        min_by,
        std,
        sum,  # noqa: A004 - read as sw.sum
        top,
    )
    from streamweave_lab.operators.windows.folds.quantiles import quantiles
    from streamweave_lab.operators.windows.window import Window
    from streamweave_lab.operators.windows.window_state import Pane

__all__ = [
    "Assign",
    "Batches",
    "Call",
    "ChangeLog",
    "Collect",
    "CombineLatest",
    "Count",
    "DeadLetters",
    "Debounce",
    "Deduplicate",
    "Delay",
    "Enrich",
    "Expect",
    "Filter",
    "FlatMap",
    "Fold",
    "ForEach",
    "IntervalJoin",
    "Iterate",
    "Join",
    "KeyedStep",
    "Latest",
    "Lookup",
    "Map",
    "MapAsync",
    "MapBatches",
    "Merge",
    "Pane",
    "PerKey",
    "Ranking",
    "Rate",
    "Reduce",
    "Replay",
    "Retry",
    "Rolling",
    "Route",
    "Sample",
    "Select",
    "SetTime",
    "Table",
    "Take",
    "Throttle",
    "Timer",
    "TopK",
    "Window",
    "WindowJoin",
    "WindowResult",
    "Zip",
    "bottom",
    "count",
    "count_distinct",
    "first",
    "fold",
    "last",
    "max",
    "max_by",
    "mean",
    "min",
    "min_by",
    "previous",
    "quantiles",
    "std",
    "sum",
    "top",
    "transient",
]

_NAMES_BY_MODULE = {
    "changes.join": ("Join",),
    "changes.table": ("ChangeLog", "Table"),
    "clocked.batches": ("Batches",),
    "combining.combine_latest": ("CombineLatest",),
    "combining.enrich": ("Enrich",),
    "combining.join": ("IntervalJoin", "WindowJoin"),
    "keyed.keyed_step": ("KeyedStep", "Timer"),
    "set_time": ("SetTime",),
    "map_batches.node": ("MapBatches",),
    "expect": ("Expect",),
    "map": ("Filter", "FlatMap", "Map", "MapAsync"),
    "combining.merge": ("Merge", "Zip"),
    "keyed.per_key": ("PerKey",),
    "keyed.standings": ("Ranking",),
    "replay.replay": ("Replay",),
    "reduce": ("Reduce",),
    "rolling.rolling": ("Rolling", "previous"),
    "top_k": ("TopK",),
    "calls.call": ("Call",),
    "calls.failures": ("transient",),
    "calls.rate": ("Rate",),
    "clocked.retry": ("Retry",),
    "route": ("Iterate", "Route"),
    "reshaping.assign": ("Assign",),
    "reshaping.lookup": ("Lookup",),
    "reshaping.select": ("Select",),
    "dead_letters.node": ("DeadLetters",),
    "sinks": ("Collect", "Count", "ForEach", "Latest"),
    "take": ("Deduplicate", "Sample", "Take"),
    "clocked.throttle": ("Debounce", "Throttle"),
    "clocked.delay": ("Delay",),
    "windows.folds.folds": (
        "Fold",
        "WindowResult",
        "bottom",
        "count",
        "count_distinct",
        "first",
        "fold",
        "last",
        "max",
        "max_by",
        "mean",
        "min",
        "min_by",
        "std",
        "sum",
        "top",
    ),
    "windows.folds.quantiles": ("quantiles",),
    "windows.window": ("Window",),
    "windows.window_state": ("Pane",),
}


def __getattr__(name: str) -> Any:
    for module, names in _NAMES_BY_MODULE.items():
        if name in names:
            value = getattr(import_module(f"{__name__}.{module}"), name)
            globals()[name] = value  # Python then finds it without calling this function
            return value
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
