"""Graph: nodes and the edges between them, checked when they are drawn with `>>`.

A Graph is a value that a run never changes. Its methods hand it to other parts of the package: `start` and `run_to_end`
to the engine, and `svg` and `mermaid` to the drawing code. On a cluster, each *shard* (a part of the keys) runs a copy
of the graph, on which the attributes marked "Of a shard" are set.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from copy import copy
from os import PathLike
from typing import TYPE_CHECKING, Any, Literal, overload

from streamweave_lab.config.model import Config, NoSettings
from streamweave_lab.errors import GraphError, StreamweaveError
from streamweave_lab.graph.checks.max_age import as_max_ages
from streamweave_lab.graph.checks.settings import declarations_in
from streamweave_lab.graph.checks.structure import check_drawing, check_start, show_graph_warnings
from streamweave_lab.graph.checks.user_functions import check_callback
from streamweave_lab.graph.drawing.shape import plain_text, shape_of, size_text
from streamweave_lab.graph.fields.checked_cells import uses_apart_from_rules
from streamweave_lab.graph.fields.declarations import why_name_is_taken
from streamweave_lab.graph.fields.no_values import NoValue
from streamweave_lab.graph.fields.settings import samples_in
from streamweave_lab.graph.fields.source_zones import clock_binders
from streamweave_lab.graph.items.redaction import Redact, redact_error, redact_item, show_item
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import OwnNames
from streamweave_lab.graph.parts.membership import membership_in, outermost_parts, supervision_in
from streamweave_lab.graph.parts.part import Part, as_paths, check_name
from streamweave_lab.graph.port import ClosedPath, Port
from streamweave_lab.graph.quiet import Quiet, as_quiet
from streamweave_lab.graph.supervision import Policy, Supervision, as_supervisions
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import did_you_mean
from streamweave_lab.helpers.tracebacks.shortening import without_own_frames

if TYPE_CHECKING:
    from streamweave_lab.graph.drawing.mermaid.export import Style
    from streamweave_lab.graph.drawing.mermaid.registry import Registry
    from streamweave_lab.graph.fields.uses import FieldUses
    from streamweave_lab.launch.types import (
        Checkpoint,
        Cluster,
        ClusterRun,
        LocalRun,
        ShardedRun,
        SpreadPlan,
        Store,
        Trace,
    )

# The engine, the drawing and Mermaid are imported in the methods that need them: a program that only draws a graph, or
# never shows one, then starts faster.


class Graph(OwnNames):
    """Nodes and the edges drawn between them. Nothing runs until you start it.

    ```python
    numbers = sw.Replay("numbers", range(5))
    squares = sw.Map("squares", lambda n: n * n)
    graph = sw.Graph("squares", numbers >> squares >> sw.Collect("all"))
    run = graph.run_to_end()
    assert run["all"].items == [0, 1, 4, 9, 16]
    ```

    `nodes` maps names to nodes in topological order, sources first. `edges` has the edges in the order in which you
    drew them. Both include those of each `Part` that is among the paths, or that a path uses.

    - `redact(port, item)` returns what may be shown of an item outside the graph, for example when a port such as
      "parse.out" is tapped. By default that is the item's `repr`, cut to 200 characters. Your function gets a copy,
      and also the rows inside a Failure, a window's result, a pair or a list. Errors are then shown by type and place
      only, and keys only if it reveals them; see `Withheld`. Checkpoints and sinks get whole items, and so does
      a RunFailedError: `failed.item` and `failed.error`. The page "Security" lists what cannot be hidden.
    - `supervise` says by the name of a node what happens when it fails: a `Supervision` or the name of its policy, as
      in `supervise={"parse": "restart"}`. If a node fails that is not named here, the run fails.
    - `quiet` says by the name of a source how long it may bring no item before that counts as trouble: a duration,
      "always", or a `Quiet` with its hours, as in `quiet={"orders": "2h"}`. The default is 30 minutes.
    - `max_age` says by the name of a node how far its event time may be behind the clock, as in
      `max_age={"archive": "2min"}`. Older data is a finding. Allow for the `lag` and the windows before that node.
    - `drills=True` allows `streamweave_lab.testing.drills` to inject faults into runs of this graph.

    Raises: GraphError that names everything that is wrong: ports that lead nowhere, nodes with the same name, edges
    drawn twice, a cycle, missing logic, item types that cannot fit.
    """

    continues_counts: bool = False
    """Whether a resumed run's counters go on from those of the run before it. They do on the shards of a cluster."""

    cluster_run: int | None = None
    """Of a shard: the number of the cluster's run. Nodes that ended in that run stay ended when the shard resumes."""

    _max_ages: Mapping[str, float] = {}
    """By node, in seconds. A graph that an earlier release has packed has none."""

    _membership: Mapping[str, tuple[str, ...]] = {}
    """The parts of each node. A graph that an earlier release has packed has none."""

    _built_by: object = None
    """The function that has made this graph from a configuration, if that is known."""

    _whole: Graph | None = None
    """Of a shard: the graph of which it is a part."""

    _divided: frozenset[str] = frozenset()
    """Of a shard: the nodes that run on other shards too."""

    _tie_warnings: dict[str, str] = {}  # noqa: RUF012 - only shards change it, and each has its own
    """Of a shard: by node, the warning that is due if equally good items meet there."""

    _cluster_start: tuple[str, bool] | None = None
    """Of a shard: the fields of the `ShardedStart` that it belongs to."""

    _has_temporary_store: bool = False
    """Of a shard: whether its store ends with the cluster's run."""

    def __init__(
        self,
        name: str,
        *paths: ClosedPath | Node | Part,
        redact: Redact = show_item,
        supervise: Mapping[str, Supervision | Policy] | None = None,
        quiet: Mapping[str, Quiet | Duration] | None = None,
        max_age: Mapping[str, Duration] | None = None,
        drills: bool = False,
    ) -> None:
        check_name(name, "Graph", "source >> sink")
        if not paths:
            raise GraphError(f"graph {name!r} is empty: give it at least one path, such as source >> sink")
        check_callback(f"graph {name!r}", "redact", redact)
        self.name = name
        self.redact = redact
        self.drills = drills
        owner, drawn = f"graph {name!r}", as_paths(paths)
        self.nodes, self.edges = check_drawing(owner, drawn)
        parts = outermost_parts(drawn)
        # In `extended`, the graph has the membership of its original already.
        self._membership = membership_in(owner, parts, self._membership)
        self._declarations = declarations_in(self.nodes.values())  # of each `sw.setting`, by name
        self._field_uses = uses_apart_from_rules(self.nodes.values(), self.edges, {})
        self._clock_binders = clock_binders(self.nodes.values(), self.edges)
        self.supervise = supervision_in(parts) | as_supervisions("graph", name, self.nodes, supervise or {})
        self._quiet = as_quiet(name, self.nodes, quiet or {})
        self._max_ages = as_max_ages(name, self.nodes, {} if max_age is None else max_age)

    def __iter__(self) -> Iterator[Node]:
        return iter(self.nodes.values())

    def __getitem__(self, name: str) -> Node:
        if name not in self.nodes:
            hint = did_you_mean(name, self.nodes, f"its nodes are {', '.join(self.nodes)}")
            raise KeyError(f"graph {self.name!r} has no node {name!r}; {hint}")
        return self.nodes[name]

    def __repr__(self) -> str:
        return f"<Graph {self.name!r}: {size_text(self.nodes, self.edges)}>"

    def __str__(self) -> str:
        return plain_text(shape_of(self))

    if not TYPE_CHECKING:  # with `__getattr__`, a type checker would accept any misspelt attribute

        def __getattr__(self, name: str) -> Any:
            hint = "; start() runs it live, and run_to_end() to its end" if name == "run" else ""
            raise AttributeError(f"a Graph has no {name!r}{hint}", name=name, obj=self)

    @property
    def config_class(self) -> type[Config]:
        """The Config class that the graph builds for itself, with a live field for each `sw.setting` in it.

        `start` uses it unless it is given a configuration: `graph.start(graph.config_class(least=0))`. Equal settings
        give the same class.

        Raises: GraphError if a setting has a name that only a class of your own can have.
        """
        from streamweave_lab.graph.fields.built_class import class_for

        declarations = self._declarations
        for name in declarations:
            if problem := why_name_is_taken(name):
                raise GraphError(f"graph {self.name!r}: {problem}")
        return class_for(declarations.values()) if declarations else NoSettings

    def extended(self, *paths: ClosedPath | Part, supervise: Mapping[str, Supervision | Policy] | None = None) -> Graph:
        """Return a graph that has these paths and policies too, and the name and other options of this one.

        `graph.extended(graph["parse"].error >> sw.DeadLetters("dead"))` keeps the items that "parse" refuses.

        Raises: GraphError, as for any graph.
        """
        graph, policies = copy(self), {**self.supervise, **(supervise or {})}
        drawn = (ClosedPath(self.edges), *self, *paths)
        Graph.__init__(graph, self.name, *drawn, redact=self.redact, supervise=policies, drills=self.drills)
        graph._quiet = self._quiet
        graph._max_ages = self._max_ages
        return graph

    def _field_uses_under(self, config: Config | None) -> Mapping[str, FieldUses]:
        """Return what tells each source of texts, such as CSV, which columns to convert."""
        if config is None or not self._declarations:
            return self._field_uses
        whole = self._whole or self
        return uses_apart_from_rules(whole.nodes.values(), whole.edges, samples_in(config, self._declarations.values()))

    # --- Run it ---

    @overload
    def start(
        self,
        config: Config | str | PathLike[str] | None = None,
        *,
        host: str = "loop",
        replace: str | None = None,
        store: Store | str | PathLike[str] | None = None,
        checkpoint_every: Duration | None = None,
        resume: bool | int | str | Checkpoint = False,
        allow_changed: bool = False,
        at_end: Literal["close", "suspend"] = "close",
        record: bool | int | str = True,
        go_back: bool | int | str = True,
    ) -> LocalRun: ...

    @overload
    def start(
        self,
        config: Config | str | PathLike[str] | None = None,
        *,
        workers: int,
        shards: int | None = None,
        store: Store | str | PathLike[str] | None = None,
        checkpoint_every: Duration | None = None,
        resume: bool | int | str | Checkpoint = False,
        allow_changed: bool = False,
        record: bool | int | str = True,
        go_back: bool | int | str = True,
    ) -> ClusterRun: ...

    @overload
    def start(
        self,
        config: Config | str | PathLike[str] | None = None,
        *,
        cluster: Cluster,
        shards: int | None = None,
        store: Store | str | PathLike[str] | None = None,
        checkpoint_every: Duration | None = None,
        resume: bool | int | str | Checkpoint = False,
        allow_changed: bool = False,
        record: bool | int | str = True,
        go_back: bool | int | str = True,
    ) -> ClusterRun: ...

    def start(
        self,
        config: Config | str | PathLike[str] | None = None,
        *,
        host: str = "loop",
        replace: str | None = None,
        store: Store | str | PathLike[str] | None = None,
        checkpoint_every: Duration | None = None,
        resume: bool | int | str | Checkpoint = False,
        allow_changed: bool = False,
        at_end: Literal["close", "suspend"] = "close",
        workers: int | None = None,
        cluster: Cluster | None = None,
        shards: int | None = None,
        record: bool | int | str = True,
        go_back: bool | int | str = True,
    ) -> LocalRun | ClusterRun:
        """Start this graph on the running event loop (in a notebook: the kernel's) and return its run at once.

        - `config` is an instance of a Config, or the path of a file to read it from. By default each `sw.setting` has
          the value of its environment variable, or else its default.
        - `host="thread"` starts it on an event loop of its own, in a new thread.
        - `replace` says how to end a run of the same name in this process first: "suspend", "drain" or "stop". By
          default that run is suspended if it has a store, and drained otherwise.
        - `store` is where the run saves checkpoints: before the first item (unless it has just resumed from that
          state), every `checkpoint_every` seconds, on demand, when it is suspended or drained, and at its end. In real
          time the default is 30 s, and `math.inf` means never. It is a store, such as `sw.SqliteStore("state.db")`, or
          its path or URL, as on the command line: "state.db", the folder "state/", "postgresql://…" or "s3://…".
        - `resume=True` continues from the newest checkpoint in `store`, or begins anew if there is none. Without a
          store it takes over the open windows, totals, results and source positions of the run of this name that still
          works here. After a failure it continues at the item that failed. Losses and the values of `configure` and
          `tune` continue too. A number names a checkpoint by its id, and a text a savepoint; `rehearse` says what going
          back to one does to the output. Ids begin at 1: 0 and None begin anew, as False does.
        - `allow_changed=True` also accepts new and removed sources, sinks and nodes with state. New nodes then begin
          empty. It accepts an output that has lost rows, too. Such rows and discarded state are in `Status.losses`.
        - `at_end="suspend"` leaves windows open when the sources have ended, so that a later run which resumes can add
          to them. By default they are closed and their results sent; a later run would then send a second result for
          the same window.
        - `record` is the size of the record that the run keeps in `store`, such as "50MB"; by default 20 MB, and none
          with False. It has figures, events and failures, and outlives the process; see `sw.read_record`.
        - `go_back` is the size in which `store` keeps the checkpoints before the last three edits of settings or code,
          each for a day; by default 500 MB together. Meanwhile sinks keep their notes on which rows came when. False
          keeps none, and deletes those of earlier runs. See `run.go_back`.

        To use several processors or machines, start the graph on workers. `plan` shows how it is divided among them.

        - `workers=4` starts four processes on this machine, which end with this one.
        - `cluster="tls://scheduler:8786"` uses the workers of a Dask cluster. They need a `store` that all of them can
          reach. A `distributed.Client` or a cluster object works too, with its security settings; it is never closed.
        - `shards` is the number of parts; by default that of the state to resume from, or 16. State moves between
          any numbers of shards, and to or from one loop.

        Raises: RuntimeError if no event loop is running and `host` is "loop"; GraphError if a node's logic is missing
        or async; TypeError if `config` is neither a Config nor a path; ConfigError if it does not fit the graph;
        StateError if the run cannot resume from the checkpoint; RunFailedError or ConfigError if a node cannot be
        opened. A start that is refused leaves the earlier run of this name working.
        """
        from streamweave_lab.launch.start import start

        checkpoint_every = seconds_if_duration(f"graph {self.name!r}", "checkpoint_every", checkpoint_every)
        check_start(self.name, self, config)
        show_graph_warnings(self.name, self, self.edges)
        try:
            return start(
                self,
                config,
                host=host,
                replace=replace,
                store=store,
                checkpoint_every=checkpoint_every,
                resume=resume,
                allow_changed=allow_changed,
                at_end=at_end,
                workers=workers,
                cluster=cluster,
                shards=shards,
                record=record,
                go_back=go_back,
            )
        except StreamweaveError as error:
            # The traceback then ends at the user's call, without the frames of this package.
            raise without_own_frames(error) from error.__cause__

    @overload
    def run_to_end(
        self,
        config: Config | str | PathLike[str] | None = None,
        *,
        deterministic: bool = True,
        store: Store | str | PathLike[str] | None = None,
        checkpoint_every: Duration | None = None,
        resume: bool | int | str | Checkpoint = False,
        allow_changed: bool = False,
        at_end: Literal["close", "suspend"] = "close",
        record: bool | int | str = True,
    ) -> LocalRun: ...

    @overload
    def run_to_end(self, config: Config | str | PathLike[str] | None = None, *, shards: int) -> ShardedRun: ...

    def run_to_end(
        self,
        config: Config | str | PathLike[str] | None = None,
        *,
        deterministic: bool = True,
        store: Store | str | PathLike[str] | None = None,
        checkpoint_every: Duration | None = None,
        resume: bool | int | str | Checkpoint = False,
        allow_changed: bool = False,
        at_end: Literal["close", "suspend"] = "close",
        shards: int | None = None,
        record: bool | int | str = True,
    ) -> LocalRun | ShardedRun:
        """Run this graph until all its sources have ended, and return the finished run. Also works in a running loop.

        By default the run is deterministic: time is virtual, nodes take turns in a fixed order, and the results are the
        same every time. Sleeps and paced sources take no time. While a function awaits a socket, a thread or a process,
        time passes at its real speed, so timeouts are true. It also does for the rate and the retries of a `Call`.
        With `deterministic=False` all time is real.

        `store`, `checkpoint_every`, `resume`, `allow_changed`, `at_end` and `record` are as for `start`. Checkpoints
        follow the real clock, by default every 30 s. They fall between two batches of at most 256 items, and change no
        result. Only if an async node with state stays busy for 5 s more, or its items cannot be saved, the run waits
        for its calls. That can move the virtual clock, and change the order in which streams merge.

        Functions are called in this thread, also in a notebook. So they can use its `sqlite3` connections, and see its
        context variables, `decimal` context and `numpy.errstate`. Async functions run on an event loop of their own,
        while the notebook's loop waits. A client that belongs to another loop does not work there: make it inside the
        function or node, or use `start`.

        Ctrl-C, or the kernel's interrupt, ends the run even in a function that never returns, and is raised here. Async
        functions get 5 s to clean up. A call in `to_thread` cannot be ended, and goes on in its thread.

        `shards=4` runs the graph in four parts, as on a cluster, but in this process and in virtual time.

        If items were dropped, such as late ones, one RuntimeWarning says how many and how to keep them.

        Raises: RunFailedError if a node failed; StateError if the run cannot resume from the checkpoint; and what
        `start` raises.
        """
        from streamweave_lab.launch.start import run_to_end

        check_start(self.name, self, config)
        checkpoint_every = seconds_if_duration(f"graph {self.name!r}", "checkpoint_every", checkpoint_every)
        show_graph_warnings(self.name, self, self.edges)
        try:
            return run_to_end(
                self,
                config,
                deterministic=deterministic,
                store=store,
                checkpoint_every=checkpoint_every,
                resume=resume,
                allow_changed=allow_changed,
                at_end=at_end,
                shards=shards,
                record=record,
            )
        except StreamweaveError as error:
            raise without_own_frames(error) from error.__cause__

    def trace(
        self,
        config: Config | str | PathLike[str] | None = None,
        *,
        items: int = 1000,
        inputs: Mapping[str, Iterable[Any]] | None = None,
    ) -> Trace:
        """Run the first `items` items one at a time, and return what became of each. Show it to see event time.

        `trace.follow(item)` gives the way of an item, and `trace.why(result)` the items that made a result.

        A trace writes to no sink and affects no run. Its time is virtual. With one source, its results and late items
        are those of `run_to_end()` on the same items. Several sources take turns by event time. A real run may use
        another order, and the trace says so.

        - `items` counts the items of all sources together, and is at most 10,000. If the input is longer, the picture
          and the answers say which results were closed early by this cutoff.
        - `inputs={"rows": frame[25_000:26_000]}` replaces the items of a source with a list or a table. Use it for
          later items, and for a source that is live or can be read only once. The items get the source's `time` and
          `lag`. The source's other items take no part, so include the whole window that you ask about.
        - `config` is as for `start`. To use the current settings and tuning of a run, call `run.trace()`.

        A trace really calls your functions:

        - Their side effects happen. If they change their own state, the next run warns of that.
        - Items are copied, except for very large items and instances of ordinary classes.
        - If a function raises an error that would fail a run, the trace ends there and says so.
        - A `Call` makes one call at a time, with its `batch` and `rate`, on the trace's own event loop. The trace first
          prints their number, or a bound, to stderr. After 10 seconds it takes no more items, unless you pass another
          value for `items`.
        - Other async steps are refused, because they may have side effects. Replace them with a `Map` for the trace.

        Raises: GraphError for other async steps, and for a source that is live or is read only once, unless `inputs`
        has its items; ValueError for wrong arguments, or if the trace would have more than 300,000 items at ports or
        3,000,000 links from results to items, as in a large join (pass a smaller `items`);
        RunFailedError or ConfigError if a node cannot be opened.
        """
        from streamweave_lab.launch.start import trace

        if isinstance(config, int):
            raise TypeError(f"graph {self.name!r}: give the number of items by name, as in trace(items={config})")
        check_start(self.name, self, config)
        try:
            return trace(self, config, items, {} if inputs is None else inputs)
        except StreamweaveError as error:
            raise without_own_frames(error) from error.__cause__

    def plan(self, *, workers: int | None = None, shards: int | None = None) -> SpreadPlan:
        """Return where each node would run on several workers, which edges lead from one shard to another, and why.

        Print it, or show it in a notebook as a drawing. `shards` is as for `start`: by default 16, however many
        `workers` share them.

        Raises: ValueError if `workers` is not a whole number from 1, or `shards` from 1 to 64.
        """
        from streamweave_lab.launch.plan import plan

        return plan(self, workers=workers, shards=shards)

    # --- Show it ---

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, str]:
        from streamweave_lab.graph.drawing.notebook import mimebundle_of

        return mimebundle_of(self)

    def svg(self) -> str:
        """Return a drawing of the graph as an SVG document for light and dark pages. It is the same every time."""
        from streamweave_lab.graph.drawing import svg

        return svg.draw_svg(shape_of(self))

    def mermaid(self, style: Style = "edges") -> str:
        """Return the graph as a Mermaid flowchart, with a `subgraph` for each part.

        With the style "edges" each edge is labelled with its ports; with "boxes" each port is a box.

        Raises: ValueError for another style.
        """
        from streamweave_lab.graph.drawing.mermaid.export import mermaid_of

        return mermaid_of(self, style)

    @classmethod
    def from_mermaid(cls, text: str, registry: Registry, *, name: str = "imported") -> Graph:
        """Return the graph that a Mermaid flowchart draws: by hand, by `mermaid` or by the Rust project StreamWeave.

        `text` may also be a Markdown page with one such diagram. The id of a box is the name of its node; shapes, texts
        and styles do not change the graph. A link needs exactly one arrowhead. Its label names the ports:

        - `a --> b` leads from `out` to `in`.
        - `a -->|late| b` leads from the output port `late`; if `a` has none, to the input port of that name.
        - `a -->|late->left| b` leads from `late` to `left`.

        A `subgraph` around nodes is a part. Its name is its title, with `_` for the characters that a name cannot have.
        As in Mermaid, a node that several subgraphs mention belongs to the one that ends first.

        `registry` has the nodes: for the name of a node, or for the kind that a comment gives it, either a node or a
        function that makes one from the name, as in `{"parse": parse, "Collect": sw.Collect}`. Inputs and outputs of
        the whole graph, which comments name, are looked up by name too and connected by their `out` or `in`.

        A comment or the title of the text can name the graph; otherwise it is called `name`. Comments also set
        supervision and capacities. What they say about execution and shards is not part of a graph;
        `read_mermaid(text).notes` has it.

        Raises: GraphError, with the line, for text that cannot be read, names that are not in the registry, and ports
        that do not exist; and as for any graph.
        """
        from streamweave_lab.graph.drawing.mermaid.reader import read_mermaid
        from streamweave_lab.graph.drawing.mermaid.registry import paths_of

        flowchart = read_mermaid(text, name)
        return cls(flowchart.shape.name, *paths_of(flowchart, registry), supervise=flowchart.notes.supervision)

    def shown(self, port: str, item: Any) -> Any:
        """Return what `redact` lets be seen of an item at a port, such as "parse.out"."""
        return redact_item(self.redact, port, item)

    def error_shown(self, error: BaseException) -> str:
        """Return what may be seen of an error outside this process. Its text may quote an item."""
        return redact_error(self.redact, error)


for _kind in (Graph, Node, Part, Port, ClosedPath):
    NoValue.register(_kind)
