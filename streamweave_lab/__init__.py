"""Draw a streaming dataflow graph, run it on Jupyter's own event loop, watch it live, and operate it.

>>> import streamweave_lab as sw
>>> numbers = sw.Replay("numbers", range(4))
>>> square = sw.Map("square", lambda n: n * n)
>>> squares = sw.Collect[int]("squares")
>>> graph = sw.Graph("squares", numbers >> square >> squares)
>>> graph.run_to_end()["squares"].items
[0, 1, 4, 9]

This file has the public names. To read the code, begin with `graph/graph.py`, and then `engine/execution.py`.
"""

from __future__ import annotations

import sys
from importlib import import_module

if (getattr(sys.modules["__main__"], "__file__", None) or "").endswith("/streamweave-lab"):
    # The imports below take a while, and a signal that arrives during them must not be lost.
    import_module("streamweave_lab.cli.service.early_signals").handle_early_signals()

from typing import TYPE_CHECKING, Any, cast

from streamweave_lab import connectors, errors, operators
from streamweave_lab.config.model import Config, live
from streamweave_lab.config.strict import Strict
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.checks.familiar_names import hint_for
from streamweave_lab.graph.checks.versions.declared import as_events
from streamweave_lab.graph.completion import complete_nodes as _complete_nodes
from streamweave_lab.graph.fields.expressions import Expression, coalesce, col, from_epoch, lit, when
from streamweave_lab.graph.fields.settings import setting
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink, Step
from streamweave_lab.graph.parts.part import Part
from streamweave_lab.graph.port import In, Out
from streamweave_lab.graph.quiet import Quiet
from streamweave_lab.graph.source import END, AsyncSource, Source, Wait
from streamweave_lab.graph.supervision import Supervision
from streamweave_lab.helpers.extras import optional as _optional
from streamweave_lab.helpers.installation import VERSION as _VERSION
from streamweave_lab.helpers.tracebacks.hooks import shorten_tracebacks as _shorten_tracebacks
from streamweave_lab.helpers.tracebacks.script_end import watch_script_end as _watch_script_end

with _optional("short tracebacks"):
    _shorten_tracebacks()
_watch_script_end()
_complete_nodes()

if TYPE_CHECKING:
    import os

    from streamweave_lab import testing, widgets
    from streamweave_lab.connector_base.destination import Destination, Gone, Pending, Written
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
    from streamweave_lab.connector_base.splits.source import SplitSource
    from streamweave_lab.engine.local_run import LocalRun
    from streamweave_lab.engine.protocol import BasicRun, Run
    from streamweave_lab.engine.queue import Queue
    from streamweave_lab.engine.registry import runs
    from streamweave_lab.engine.resuming.trials.rehearsal import Rehearsal
    from streamweave_lab.engine.tracing.trace import Trace
    from streamweave_lab.helpers.actor import acting
    from streamweave_lab.http.client.remote_run import RemoteRun
    from streamweave_lab.http.server.mounted import Endpoints
    from streamweave_lab.jupyter.opened_record import OpenedRecord
    from streamweave_lab.operators import (
        Assign,
        Batches,
        Call,
        ChangeLog,
        Collect,
        CombineLatest,
        Count,
        DeadLetters,
        Debounce,
        Deduplicate,
        Delay,
        Enrich,
        Expect,
        Filter,
        FlatMap,
        ForEach,
        IntervalJoin,
        Iterate,
        Join,
        KeyedStep,
        Latest,
        Lookup,
        Map,
        MapAsync,
        MapBatches,
        Merge,
        Pane,
        PerKey,
        Rate,
        Reduce,
        Replay,
        Retry,
        Rolling,
        Route,
        Sample,
        Select,
        SetTime,
        Table,
        Take,
        Throttle,
        TopK,
        Window,
        WindowJoin,
        WindowResult,
        Zip,
        bottom,
        count,
        count_distinct,
        first,
        fold,
        last,
        max,
        max_by,
        mean,
        min,
        min_by,
        previous,
        quantiles,
        std,
        sum,
        top,
        transient,
    )
    from streamweave_lab.operators.contents.facts import Withheld
    from streamweave_lab.operators.windows.calendar import Calendar
    from streamweave_lab.operators.windows.folds.folds import Fold
    from streamweave_lab.operators.windows.sizes import Counting, ProcessingTime, Session, Sliding, Tumbling
    from streamweave_lab.ops.logs.logs import Log
    from streamweave_lab.ops.logs.settings import Level, LogSettings, Profile
    from streamweave_lab.recording.reading import Record, read_record
    from streamweave_lab.state.committing import Committing
    from streamweave_lab.state.savepoints import Savepoint, delete_savepoint, list_savepoints
    from streamweave_lab.state.store import Checkpoint, Store
    from streamweave_lab.state.stores.folder import FolderStore
    from streamweave_lab.state.stores.postgres.store import PostgresStore
    from streamweave_lab.state.stores.sqlite import SqliteStore
    from streamweave_lab.status.document import Status
    from streamweave_lab.status.incidents.incident import IncidentStatus

    SQLiteStore = SqliteStore

__version__ = _VERSION

__all__ = [
    "END",
    "Assign",
    "AsyncSource",
    "Batch",
    "Batches",
    "Calendar",
    "Call",
    "ChangeLog",
    "Chunk",
    "Collect",
    "CombineLatest",
    "Committing",
    "Config",
    "Count",
    "Counting",
    "DeadLetters",
    "Debounce",
    "Deduplicate",
    "Delay",
    "Destination",
    "DestinationSink",
    "Endpoints",
    "Enrich",
    "Expect",
    "Expression",
    "Failure",
    "Filter",
    "FlatMap",
    "Fold",
    "FolderStore",
    "ForEach",
    "Gone",
    "Graph",
    "In",
    "IncidentStatus",
    "IntervalJoin",
    "Iterate",
    "Join",
    "KeyedStep",
    "Latest",
    "LocalRun",
    "LogSettings",
    "Lookup",
    "Map",
    "MapAsync",
    "MapBatches",
    "Merge",
    "Node",
    "OpenedRecord",
    "Out",
    "Pane",
    "Part",
    "Pending",
    "PerKey",
    "PostgresStore",
    "ProcessingTime",
    "Queue",
    "Quiet",
    "Rate",
    "Reduce",
    "RemoteRun",
    "Replay",
    "Retry",
    "Rolling",
    "Route",
    "RowChange",
    "Run",
    "SQLiteStore",
    "Sample",
    "Savepoint",
    "Select",
    "Session",
    "SetTime",
    "Sink",
    "Sliding",
    "Source",
    "SplitReader",
    "SplitSource",
    "SqliteStore",
    "Status",
    "Step",
    "Store",
    "Strict",
    "Supervision",
    "Table",
    "Take",
    "Throttle",
    "TopK",
    "Trace",
    "Tumbling",
    "Wait",
    "Window",
    "WindowJoin",
    "WindowResult",
    "Withheld",
    "Written",
    "Zip",
    "acting",
    "as_events",
    "attach",
    "bottom",
    "coalesce",
    "col",
    "connectors",
    "console",
    "count",
    "count_distinct",
    "delete_savepoint",
    "errors",
    "first",
    "fold",
    "from_epoch",
    "last",
    "list_savepoints",
    "lit",
    "live",
    "log_to",
    "max",
    "max_by",
    "mean",
    "min",
    "min_by",
    "open_record",
    "previous",
    "quantiles",
    "read_record",
    "rehearse",
    "runs",
    "setting",
    "std",
    "sum",
    "testing",
    "top",
    "transient",
    "when",
    "widgets",
]


_WINDOW_SIZES = ("Counting", "ProcessingTime", "Session", "Sliding", "Tumbling")
_MODULES_OF_LAZY_NAMES = {
    **dict.fromkeys(_WINDOW_SIZES, "streamweave_lab.operators.windows.sizes"),
    "Calendar": "streamweave_lab.operators.windows.calendar",
    "Withheld": "streamweave_lab.operators.contents.facts",
    "Chunk": "streamweave_lab.connector_base.splits.reader",
    "SplitReader": "streamweave_lab.connector_base.splits.reader",
    "SplitSource": "streamweave_lab.connector_base.splits.source",
    "Committing": "streamweave_lab.state.committing",
    "Destination": "streamweave_lab.connector_base.destination",
    "DestinationSink": "streamweave_lab.connector_base.destination_sink",
    "Endpoints": "streamweave_lab.http.server.mounted",
    "Fold": "streamweave_lab.operators.windows.folds.folds",
    "FolderStore": "streamweave_lab.state.stores.folder",
    "OpenedRecord": "streamweave_lab.jupyter.opened_record",
    "LocalRun": "streamweave_lab.engine.local_run",
    "LogSettings": "streamweave_lab.ops.logs.settings",
    "Pending": "streamweave_lab.connector_base.destination",
    "PostgresStore": "streamweave_lab.state.stores.postgres.store",
    "Queue": "streamweave_lab.engine.queue",
    "RemoteRun": "streamweave_lab.http.client.remote_run",
    "Run": "streamweave_lab.engine.protocol",
    "Savepoint": "streamweave_lab.state.savepoints",
    "delete_savepoint": "streamweave_lab.state.savepoints",
    "list_savepoints": "streamweave_lab.state.savepoints",
    "SqliteStore": "streamweave_lab.state.stores.sqlite",
    "Status": "streamweave_lab.status.document",
    "IncidentStatus": "streamweave_lab.status.incidents.incident",
    "Store": "streamweave_lab.state.store",
    "Trace": "streamweave_lab.engine.tracing.trace",
    "Gone": "streamweave_lab.connector_base.destination",
    "Written": "streamweave_lab.connector_base.destination",
    "acting": "streamweave_lab.helpers.actor",
    "read_record": "streamweave_lab.recording.reading",
    "runs": "streamweave_lab.engine.registry",
}
"""The modules of names that are imported on first use, because many programs do not need them."""


def __getattr__(name: str) -> Any:
    if name in __all__ and name in operators.__all__:
        globals()[name] = found = getattr(operators, name)  # kept, because a function may use it for each item
        return found
    if name == "SQLiteStore":  # spelt like SQLiteTable
        name = "SqliteStore"
    if name in _MODULES_OF_LAZY_NAMES:
        return getattr(import_module(_MODULES_OF_LAZY_NAMES[name]), name)
    if name in ("testing", "widgets"):
        return import_module(f"streamweave_lab.{name}")
    hint = f"it is sw.connectors.{name}" if name in connectors.__all__ else hint_for(name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}" + (hint and f"; {hint}"))


def __dir__() -> list[str]:
    return [*__all__, *(name for name in globals() if name.startswith("__"))]


def attach(url: str, token: str | None = None, **how: Any) -> RemoteRun:
    """Return the run that another process serves at `url`. It has the same verbs, Status and console as a local one.

    `token` is the server's token. By default it is read from `token_file=`, STREAMWEAVE_TOKEN_FILE or
    STREAMWEAVE_TOKEN. `verify=` names certificates to trust, and `timeout=` is in seconds. Needs the extra `remote`.

    Raises: UnreachableError if no run answers there; NotAllowedError without the right token.
    """
    from streamweave_lab.http.client.remote_run import attach

    return attach(url, token, **how)


def console(run: BasicRun) -> Any:
    """Return the live console of a run, which shows itself in a notebook cell. Needs the extra `console`.

    The console is a widget, so it fits into any ipywidgets layout. Its rules and limits follow.

    Figures:

    - A rate in "/s" covers the last second, or five on workers, which report in bursts. A slow or bursty stream gets
      the mean over its last ten gaps, and "12 s ago" or a dash until it has enough items. A fast stream counts as
      stopped after a second, and a slow one after three times its longest gap, or after five minutes at first.
    - A card shows the rate on its connected outputs except `error` and `late`, and a sink what it receives. A paused or
      ended run shows totals.
    - While nothing happens, the kernel sends no figures. The data age keeps counting, and the memory is updated when it
      changes by a tenth. On workers, latency is only as exact as the hosts' clocks agree.
    - A guarantee is the weakest on any path to the node. A path that may both lose and repeat items is "best effort".

    The graph:

    - Above 40 nodes, parts begin folded. If more than 40 cards are left, so do six or more equal branches, and then
      chains of three or more steps. A folded card shows its worst node. A node that fails the run is unfolded.

    The timeline and History:

    - They list the newest 300 incidents and 500 edits. All events has 200, and merges repetitions of the same event.
    - Old moments are minutes apart: up to half an hour in a week of 30 nodes, and more in larger graphs. The console
      then says over what time its rates are means. The curve keeps all peaks. The first moment of each incident, the
      one after each edit and the highest of each stretch stay, but an incident that flaps for hours loses some.
    - While the past is shown, advice and a sink's table of latency are hidden. The run's single widgets on the same
      page show that moment too, but their traits keep the present values.
    - A chart of two minutes or more draws a moving average over the faint measured line. At most 8 nodes get a line.

    Settings and buttons:

    - Settings lists 20 nodes; search for others by name, or for "tuned". Write durations as `70s` or `2min`, and clear
      `timeout` or `idle_after` to turn it off. Secrets are read-only, and a paused run cannot be changed.
    - Reload reads the configuration file again, and shows what would change. Step does not wait for a live source that
      has no item. The time limit of a drain or a suspend cannot be raised once it has begun.

    The drawer:

    - Items are collected only while their tab is visible: at most 25, four times a second, in 40 columns. The first
      1,000 characters of an item and the first 20 elements of a collection are shown and searched. A search takes at
      most a quarter of the run's time, and samples a stream that is too fast for that. A run serves 16 such tabs.
    - A breakpoint compares a value as text if it is in quotes.
    - Data covers the last 5 to 10 seconds, or 100 to 200 items if that is longer, and goes on for 10 s after it is
      hidden. It shows 60 fields and ten hot keys; search for other fields.
    - Problems tells ten kinds of error apart, by class and line, and counts the rest as "other errors". Each kind has
      five items and its first traceback.
    - State lists 20 splits: first the one that holds back event time, then those that are furthest behind the newest
      item. A split is "waiting" if it is ahead of the others. It holds back event time while it is "new" (for 1 s, in
      case others of the same period appear) or "quiet" (without items for 2 s). It is "idle", and no longer does so,
      after `idle_after` seconds; for a file that is 60 s by default, or 5 s once another file follows it.
    - Code shows 20 functions of 300 lines each, and an argument if the node keeps it as `self.name` or `self._name`.
      A record has neither, and an attached run cannot be asked for them after its end.

    After a failure:

    - The code to copy rebuilds the failed node and the graph, and resumes, or starts anew if the run has kept nothing.
      It has only the start if `start` was called inside a function, or if your statements may contain a secret. Then
      rebuild the graph yourself, because a node keeps its original function. An attached run offers no code.
    - If one item was the cause, other code sets such items aside: by the node's `error` port, or else by `supervise=`.
    - A saved notebook has the same facts and code. If no console shows them, and `run.done()` does not raise the
      failure, they are printed under the cell that ran last.
    """
    from streamweave_lab.jupyter.display import console

    return console(cast("Run", run))  # it does without the members that a user's own Run lacks


def open_record(
    store: Store | Record | str | os.PathLike[str], graph: str | None = None, *, run: int | None = None
) -> OpenedRecord:
    """Return the record in a store, or at its path or URL. A notebook cell shows it in the console.

    It shows the newest run and those before it. `run` chooses another: its number, or -2 for the one before the newest.
    `graph` is needed if several graphs use the store. This takes no lease, so it also works while a run is alive.

    The console's timeline and History cover the week up to that run's end, and a click on them shows any recorded
    moment. The result also has `status()`, `explain()` and `report(path)`. The charts of that report cover at most 20
    runs, the newest and the longest, and about 1,500 moments, which are closest together before each end.

    Raises: StateError if there is no record, or if it cannot be read; ValueError if there is no such run.
    """
    from streamweave_lab.jupyter.opened_record import open_record

    return open_record(store, graph, run=run)


def log_to(
    sink: Any, level: Level = "info", *, profile: Profile = "default", items: bool = False, room: int = 10_000
) -> Log:
    """Write the events of every run in this process to `sink`, as one JSON object per line. Needs the extra `ops`.

    `sink` is a path, a text stream, or a function that takes a line. `level` is "debug", "info", "warning" or "error".
    `profile` chooses the names of the fields: "default", "ecs" (Elastic Common Schema) or "otel" (OpenTelemetry's log
    data model). Items are left out unless `items=True`.

    A slow or failing sink holds up no run: at most `room` lines wait, and lost lines are counted and reported. To stop
    the log that is returned, call it or its `close()`, or use it in a `with` statement.

    Raises: ValueError for an unknown level or profile; TypeError for an unsuitable sink; OSError if the file cannot be
    opened; MissingExtraError.
    """
    from streamweave_lab.ops.logs.logs import log_to

    return log_to(sink, level, profile=profile, items=items, room=room)


def rehearse(
    graph: Graph,
    checkpoint: Checkpoint | str | None = None,
    *,
    items: int = 0,
    config: Config | None = None,
    allow_changed: bool = False,
    store: Store | str | os.PathLike[str] | None = None,
    shards: int | None = None,
) -> Rehearsal:
    """Check for each node whether `graph` can resume from `checkpoint`. Nothing outside is changed.

    The state of each node is restored into a copy, saved again, and compared. Nodes that touch the outside are not
    opened: their state is only decoded and migrated. A source fails if it has fewer items than it had brought in.

    With `items`, that many items of each replayable source also pass through copies of the nodes, in virtual time and
    with counters instead of sinks; `Rehearsal.shadow` says what would come out or fail. With `allow_changed`, new and
    missing nodes are reported but accepted, as in `Graph.start`. `config` is the configuration of the nodes.

    In that shadow run, sources are opened and read, and the functions of steps are called, so these must not act on the
    outside themselves. Async nodes, such as MapAsync, are left out. If the shadow run fails, the graph is not ready.

    `checkpoint` may be the name of a savepoint in `store`. `Rehearsal.going_back` then says for each sink what happens
    to its output since the savepoint, and for each source whether it can go back.

    Without `checkpoint`, the newest state in `store` is taken, also that of workers. `shards` is the number of shards
    to resume on: 0 for one loop, and by default as many as the state has.
    """
    from streamweave_lab.engine.starting.given_store import given_store
    from streamweave_lab.launch.resume import rehearse

    store = given_store(store)
    return rehearse(
        graph, checkpoint, items=items, config=config, allow_changed=allow_changed, store=store, shards=shards
    )


def load_ipython_extension(ipython: Any) -> None:
    """Add the `%weave` magic, and end runs properly when the kernel shuts down. Called by `%load_ext`."""
    from streamweave_lab.to_jupyter.display import load_extension

    load_extension(ipython)


def unload_ipython_extension(ipython: Any) -> None:
    """Undo `load_ipython_extension`. Called by `%unload_ext`."""
    from streamweave_lab.to_jupyter.display import unload_extension

    unload_extension(ipython)
