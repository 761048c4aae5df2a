"""Node, Step and Sink: the classes from which you derive a node of your own.

A run calls the methods of a node in this order: `opened`; `restore` if it resumes; `on_batch` for each batch of items,
which by default calls `on_item`; `finished` when all inputs have ended; and `closed`. Between batches it may call
`configure`, `advanced`, `woken` and `snapshot`.

An item may have an *event time*, at which it happened. A *watermark* on an edge promises that no earlier item follows,
and the *frontier* of a node is the earliest watermark of its inputs. A *barrier* is a mark that carries a checkpoint or
a new configuration through the graph. On several workers, each *shard* of the graph handles a part of the keys.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import copy
from inspect import Signature
from sys import getrefcount
from typing import TYPE_CHECKING, Any, ClassVar, Literal, TypeVar

from streamweave_lab.config.model import Config, NoSettings
from streamweave_lab.errors import CallTimeoutError, GraphError, NotRunningError, StateError
from streamweave_lab.graph.batch import Batch, BehindTime, Failure, behind
from streamweave_lab.graph.checks.familiar_names import check_keywords
from streamweave_lab.graph.checks.plain_attributes import plain_attributes
from streamweave_lab.graph.checks.user_functions import ignored_result_error
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.copying.containers import (
    CONTAINER_TYPES,
    IMMUTABLE_TYPES,
    REFERENCES_OF_NEW,
    container_attributes,
    copy_containers,
    learn_array_types,
)
from streamweave_lab.graph.declared_ports import DeclaredPorts, attribute_of
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.settings import give_settings
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.outbox import Outbox
from streamweave_lab.graph.own_names import keep_apart
from streamweave_lab.graph.port import I_contra, In, Inlet, O_co, Out, Outlet
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, Clock
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.helpers.typehints import signature_of

if TYPE_CHECKING:
    from streamweave_lab.graph.placement import Placement

T = TypeVar("T")

_NAME = re.compile(r"[A-Za-z0-9_.-]+")


class Node(DeclaredPorts):
    """One element of a graph: a name, ports, and the methods that a run calls.

    Derive a node of your own from `Step`, `Sink` or `Source`, or from `Node` if you need other ports than theirs.
    Declare ports as annotations. Items of an input port `left` go to the method `on_left`, those of the port `in` to
    `on_item`.

    ```python
    class Balance(sw.Node):
        income: sw.In[int]
        expenses: sw.In[int]
        out: sw.Out[int]

        def opened(self) -> None:
            self.total = 0

        def on_income(self, item: int) -> None:
            self.total += item

        def on_expenses(self, item: int) -> None:
            self.total -= item

        def finished(self) -> None:
            self.emit(self.out, self.total)
    ```

    A run never changes the node that you drew. It works on a copy, `run["name"]`, and calls `opened` on that copy. So
    keep settings in `__init__`, and set up state in `opened`.

    Raises: GraphError if `name` contains anything but letters, digits, `_`, `.` and `-`.
    """

    name: str
    """The name of the node, by which its graph and its runs find it."""

    inputs: dict[str, In[Any]]
    """The input ports by name."""

    outputs: dict[str, Out[Any]]
    """The output ports by name."""

    clock: Clock = SYSTEM_CLOCK
    """The clock to use instead of the system's. In a deterministic run its time is virtual."""

    holds: int = 0
    """How many items this node has received and keeps back at the moment, as an open window does.

    If your node keeps items back, set this to their number, so that the run can count those that get lost.
    """

    detected_format: dict[str, str] | None = None
    """How a source reads its input, for the Status: `{"delimiter": ";"}`. Replace the dict; do not change it."""

    def __init__(self, name: str, *, timeout: Duration | None = None) -> None:
        if not isinstance(name, str) or not _NAME.fullmatch(name):
            raise GraphError(f"{name!r} is not a valid node name: use only A to Z, a to z, digits, '_', '.' and '-'")
        self.name = name
        # The base class has collected `_in_names` and `_out_names` from the annotations.
        self.inputs = {port: In(self, port) for port in self._in_names}
        self.outputs = {port: Out(self, port) for port in self._out_names}
        for port in (*self.inputs.values(), *self.outputs.values()):
            setattr(self, attribute_of(port.name), port)  # the port `in` is the attribute `in_`
        self._outbox: Outbox | None = None
        """The engine's side of this node. It is None except on the copy that runs."""
        self._item_time: float | None = None
        """The event time of the item that is being processed, which `emit` uses by default."""
        self._emitted: dict[str, tuple[list[Any], list[Any]]] = {}
        """By output port: the items and their event times that `emit` has collected and `flush` has not sent yet."""
        if timeout is not None:
            self._call_timeout = seconds_above_zero(self, "timeout", timeout)

    @property
    def kind(self) -> str:
        """The name of the node's class, as people see it in drawings and tables."""
        return type(self).__name__

    def __repr__(self) -> str:
        return f"{self.kind}({self.name!r})"

    # --- Define these: the run calls them, never two at a time. ---

    def opened(self) -> None:
        """Set up state when a run begins."""

    def configure(self, config: Config) -> None:
        """Use `config` from the next item on. Called before the first item, and at each change."""

    def on_item(self, item: Any) -> None:
        """Process one item of the port `in`. If this raises an exception, the item leaves by the port `error`."""
        raise NotImplementedError(f"{type(self).__name__} must define on_item or on_batch")

    def on_batch(self, port: str, batch: Batch) -> None:
        """Process the items of one batch. By default, call `on_item` or `on_<port>` for each of them."""
        handle_item = self.on_item if port == "in" else getattr(self, f"on_{port}")
        timed_items = with_times(self, batch.items, batch.times)
        # The loop assigns `self._item_time` itself, which saves a statement for each item.
        for item, self._item_time in timed_items:
            try:
                if (answer := handle_item(item)) is not None:
                    raise ignored_result_error(self.kind, handle_item, answer)
            except item_failure() as error:
                type(self).reject(self, item, error, self._item_time)  # the node may have a port named reject
        self.flush()

    def advanced(self, frontier: float) -> None:
        """Act on progress in event time: no item earlier than `frontier` (seconds) will come any more.

        A step with one input gets each item alone, after the frontier before it. That is slow; set `window_granularity`
        if multiples of some seconds are exact enough. Of several frontiers without an item between them, as behind a
        Filter, it may get only the last. So give `emit` a `time=` here that does not depend on `frontier`.
        """

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier to promise downstream: earlier than `frontier` while items are held back."""
        return frontier

    def woken(self, now: float) -> None:
        """Act at a time that was requested with `wake_at`. `now` is the present time of `self.clock`, in seconds."""

    def finished(self) -> None:
        """Send what is still held back: every input has ended. After a resume it is repeated only for new items."""

    def closed(self) -> None:
        """Release what `opened` has taken. Called however the run ends."""

    def check_outside(self) -> Iterable[str]:
        """Return a sentence for each thing outside the program that is missing, such as a folder.

        `streamweave-lab validate` shows them. Do not open or change anything here.
        """
        return ()

    # --- Call these from the methods above. ---

    def emit(self, port: Out[T], item: T, time: float | None = None) -> None:
        """Send one item on an output port, such as `self.out`.

        `time` is the event time in seconds. By default it is that of the item being processed or, in `advanced`,
        `woken` and `finished`, the frontier, if there is one.

        If you send a list, dict or set that this node keeps in an attribute, a copy is sent: you may clear the original
        right after. Do not change other items after sending them: all branches downstream get the same object.

        If your state has NumPy or pandas values, import these libraries before the run starts. The run then also copies
        arrays that your code changes in place.
        """
        try:
            items, times = self._emitted.setdefault(port.name, ([], []))
        except AttributeError:
            raise TypeError(f"emit takes an output port first, such as self.out, not {port!r}") from None
        if time != time:  # NaN
            raise ValueError("an event time must be a number of seconds, not nan")
        kind = type(item)
        # Could this node still keep the item? Not a dict that was made for this call, which its reference count shows.
        # Not any other item if `_container_names` is (), so that the node is known to keep no containers. This is one
        # expression for speed.
        if kind not in IMMUTABLE_TYPES and (
            getrefcount(item) > REFERENCES_OF_NEW if kind is dict else self._container_names != ()
        ):
            item = self._copy_if_kept(item)
        if time is None:
            time = self._item_time
        elif type(self._item_time) is BehindTime:  # the result has another time, but the same place in the stream
            time = behind(time, self._item_time.watermark)
        items.append(item)
        times.append(time)

    def flush(self) -> None:
        """Send what `emit` has collected. The run does this after every batch."""
        if self._emitted:
            collected, self._emitted = self._emitted, {}
            for port, (items, times) in collected.items():
                self.send(port, items, None if None in times else times)

    def send(self, port: str, items: list[Any], times: list[float] | None = None) -> None:
        """Send a list of items, with their event times, on the output port named `port`; do not change it later."""
        self._outbox_for("send").send(port, items, times)

    def reject(self, item: Any, error: BaseException, time: float | None = None) -> None:
        """Send `item` to the port `error` as a `Failure`.

        If nothing is connected there, the graph's `supervise` decides. By default the run fails. A list, dict or set
        that this node keeps in an attribute is copied, as in `emit`.
        """
        if stopper_of(self).stops_at(item, error):
            return
        # `_copy_if_kept` would remember today's attributes, and a node may get more before it first emits.
        kept = map(vars(self).get, container_attributes(vars(self), self._internal_attributes))
        self._outbox_for("reject").reject(copy_containers(item, kept), error, time)

    def tell(self, event: str, message: str, level: str = "info") -> None:
        """Report an event of this node in the run's Status, log and console.

        `event` is a name such as "table.moved"; `level` is "info", "warning" or "error". Works from `opened` on.
        """
        self._outbox_for("tell").tell(event, message, level)

    def wake_at(self, when: float) -> None:
        """Ask the run to call `woken` when `self.clock.now()` has reached `when` (seconds).

        You may ask for several times. Those that are due together lead to one call.
        """
        self._outbox_for("wake_at").wake_at(when)

    def stop_input(self) -> None:
        """End the sources that no other node needs, because this node needs no more items.

        Items that are already on their way still come. Do not call this in `opened` or `restore`: call `wake_at` there,
        and this in `woken`.
        """
        self._outbox_for("stop_input").stop_input()

    # --- State that survives a restart. The run calls these between two items. ---

    state_version: int = 1
    """The version of what `snapshot` returns. If you change its shape, increase this number and define `migrate`."""

    spread: Literal["anywhere", "together"] = "together"
    """Where the items of this node may be processed if the graph runs on several shards: "anywhere" if it keeps nothing
    from one item to the next. A node that defines `key_for` gets the items of one key together, on any shard."""

    hears_marks: bool = False
    """Whether the run passes each watermark to a method `forward_watermark`. Only for sinks of this package."""

    pickled_state: bool = False
    """Whether to save the state with pickle, which can save almost any object.

    Loading it can run any code, so only use this if you trust everyone who can write to the store.
    """

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item on the input port `port`, or None if there are no keys.

        Define it if what this node keeps for one key does not depend on other keys. Then it can run on many shards.
        """
        return None

    def on_shard(self, shard: int) -> Node:
        """Return this node as it runs on one of several shards, for example with a file of its own for each.

        Change a copy (`copy.copy(self)`), not this node.
        """
        return self

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return one node with what `parts`, this node on several shards, have gathered together.

        `run["name"]` calls this on the first part. By default the result is a copy of that part.
        """
        return copy(self)

    def snapshot(self) -> Any:
        """Return what this node must know to continue from here, or None if it needs nothing.

        Use None, bool, numbers, str, bytes, list, tuple, dict and set, or dataclasses and named tuples of them. Return
        copies of everything that will change, because the state is encoded later.
        """
        return None

    def make_durable(self) -> None:
        """Make durable what the last snapshot refers to, such as written rows that are not on the disk yet.

        Called after `snapshot` and before the checkpoint is written, in another thread, while items keep coming: do
        here what is too slow for `snapshot`. Not called if there will be no checkpoint; `closed` may be called before
        or during it. If this raises an exception, the run fails.
        """

    def restore(self, state: Any) -> None:
        """Continue from `state`, which `snapshot` once returned. Called right after `opened`, never with None."""
        raise NotImplementedError(f"{self.kind} defines snapshot() without restore(state); define both")

    def migrate(self, state: Any, version: int) -> Any:
        """Return `state`, which an older `state_version` wrote, in today's shape. Must not have side effects."""
        raise StateError(
            f"{self.name}: its saved state has version {version}, but {self.kind} is at version {self.state_version}; "
            f"define migrate(state, version) on {self.kind}"
        )

    def brought_up(self, state: Any, version: int) -> Any:
        """Return a saved `state` in today's shape, converted by `migrate` if it is older.

        Raises: StateError if newer code wrote it.
        """
        if version > self.state_version:
            raise StateError(
                f"{self.name}: newer code wrote its saved state (version {version}; this {self.kind} reads up to "
                f"{self.state_version}); install that code again, or resume from an older checkpoint"
            )
        return state if version == self.state_version else self.migrate(state, version)

    def restart_from(self, kept: Any) -> Any:
        """Return the state with which this node begins again after it failed and supervision restarts it.

        `kept` is its state at the last checkpoint, or None. By default your node continues from there and forgets
        everything since, including what made it fail. Unlike in a resumed run, sources do not send those items again;
        so sinks and built-in nodes keep their present state instead. Called before `closed`, `opened` and `restore`.
        """
        return kept

    # --- Work that must be awaited. ---

    awaits: bool = False
    """Whether the run awaits `work` for each item, instead of calling `on_batch`."""

    concurrency: int = 1
    """How many items may be in `work` at the same time."""

    ordered: bool = True
    """Whether results leave in the order in which their items came."""

    async def work(self, item: Any) -> Any:
        """Return the result for one item; the run sends it on `out`, if there is such a port.

        If this raises an exception, the item leaves by the port `error`. After `super().__init__(name, timeout=5)` it
        also does if this takes more than 5 seconds; then the call is cancelled.
        """
        raise NotImplementedError(f"{type(self).__name__} must define work")

    _call_timeout: float | None = None
    """The seconds of `timeout=`; None if calls may take any time."""

    @property
    def _can_time_out(self) -> bool:
        """Whether `timeout=` can work: the run goes on during this node's calls, and so can give up on one."""
        return self.awaits

    def _timeout_error(self) -> CallTimeoutError:
        """Return the error for a call that has timed out."""
        return CallTimeoutError(f"the call has not returned within timeout={self._call_timeout:g} s")

    # --- Inputs that wait for each other, as those of a Zip do. ---

    choosy: bool = False
    """Whether the run asks `accepts` before each batch, and calls `ended` when an input has ended."""

    def accepts(self, port: str) -> bool:
        """Return whether to accept a batch on the input port `port` now. If not, it stays queued.

        Batches come regardless of the answer while a barrier is on its way, and once another input has ended.
        """
        return True

    def ended(self, port: str) -> None:
        """Note that nothing more will come on the input port `port` in this run."""

    # --- Former names: nodes may still call and override the hooks by them. ---

    enough = stop_input
    refuse = reject
    secure = make_durable
    takes = accepts

    # --- What the engine may assume about event times here. ---

    window_granularity: float | None = None
    """Seconds between the event times at which this node needs an exact watermark, or None if it needs none."""

    cut_short_at_end: bool = False
    """Whether the end of the input can cut a result short, as it does for an open window."""

    judges_rows: bool = False
    """Whether this node needs no exact watermark, because it decides for each item whether that is late.

    It goes by the item's `BehindTime`: an event time that also carries the watermark which the item was behind.
    """

    keeps_times: bool = False
    """Whether each item leaves at once or not at all, and with exactly the event time with which it came."""

    # --- Internal. ---

    _arguments: tuple[tuple[Any, ...], dict[str, Any]] = ((), {})
    """The constructor's args and kwargs. The check of edge types learns item types from the functions among them."""

    _keeps_users_values: ClassVar[bool] = False
    """Whether the state has values that a user's own hooks change, although this package saves them."""

    _unseen_items_in: tuple[str, ...] = ()
    """If the items that this node `holds` still wait for a user's hook: the attributes that a restart must keep."""

    _placement: Placement | None = None
    """Where this copy runs, if the graph is divided into shards."""

    _container_names: tuple[str, ...] | None = None
    """Names of attributes that keep containers; None until the first item is sent that could be one of them."""

    _internal_attributes: ClassVar[frozenset[str]] = frozenset(
        ("inputs", "outputs", "_emitted", "_item_time", "_outbox")
    )
    """Attributes in which no user keeps a container."""

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        _, *parameters = signature_of(cls.__init__).parameters.values()  # without `self`
        cls.__signature__ = Signature(parameters)  # type: ignore[attr-defined] # else Shift-Tab shows that of __new__

    if not TYPE_CHECKING:  # type checkers go by the parameters of __init__

        def __new__(cls, /, *args: Any, **kwargs: Any) -> Any:
            """Keep the arguments, and check that the name comes first."""
            if args and callable(args[0]) and next(iter(signature_of(cls).parameters), None) == "name":
                raise GraphError(f'the name of a node comes first: {cls.__name__}("name", …)')
            if kwargs and is_package_module(cls.__module__):
                check_keywords(cls, kwargs)
            # Let `emit` copy arrays too if NumPy or pandas is imported by now. A run copies its nodes when it starts,
            # also on a worker, and so comes by here.
            learn_array_types()
            # Protect the subclass's own attributes from names that Node got in later releases. This cannot be done in
            # `__init_subclass__`, because decorators such as @dataclass change the class after that.
            keep_apart(cls)
            node = super().__new__(cls)
            node._arguments = args, kwargs
            return node

    def __streamweave_facts__(self) -> Facts:
        """Return what this class of nodes declares about itself. Ask `facts_of`, which allows for subclasses."""
        return Facts()

    def _tunable_arguments(self) -> dict[str, float | None]:
        """Return the arguments that `run.tune` can change, with their values on this node. Durations are seconds."""
        return self._plain_arguments("concurrency") | {"timeout": self._call_timeout} if self.awaits else {}

    def _plain_arguments(self, *names: str) -> dict[str, float | None]:
        """Return those of these attributes that hold a finite number or None. One that is computed is left out."""
        return plain_attributes(self, names)

    def _how_to_change(self, argument: str) -> str | None:
        """Return how else to change an argument that `run.tune` refuses; None if there is no other way."""
        return None

    def _tune(self, changes: Mapping[str, float | None]) -> None:
        """Take new values for some of the `_tunable_arguments`. Called on a run's copy, which may not be open yet."""
        for name, value in changes.items():
            # A user's class may forbid changes, but this copy belongs to the run.
            object.__setattr__(self, "_call_timeout" if name == "timeout" else name, value)

    def _become_copy(self, name: str) -> None:
        """Take the name that `Part.copy` gives this new copy of a node."""
        positional, keywords = self._arguments
        if positional and positional[0] is self.name:
            positional = (name, *positional[1:])
        elif keywords.get("name") is self.name:
            keywords = keywords | {"name": name}
        self._arguments = positional, keywords
        self.name = name

    def _conflicts_with(self, nodes: Sequence[Node]) -> Iterable[str]:
        """Return the reasons why this node must not run together with the nodes of its graph."""
        return ()

    def _outbox_for(self, action: str) -> Outbox:
        """Return the engine's side of this node. Raises: NotRunningError if the node is only drawn."""
        if self._outbox is None:
            raise NotRunningError(self.name, action)
        return self._outbox

    def _copy_if_kept(self, item: Any) -> Any:
        """Return `item`, or a copy if this node keeps it, or a part of it, in an attribute and may change it later."""
        names = self._container_names
        if names is None:  # looked up once, because going through all attributes takes longer than sending an item
            names = self._container_names = container_attributes(vars(self), self._internal_attributes)
        attributes = vars(self)
        for name in names:
            if attributes.get(name) is item:
                return copy(item)
        # A tuple such as `(key, self.seen)` may have a kept container inside.
        if names and isinstance(item, tuple) and not CONTAINER_TYPES.isdisjoint(map(type, item)):
            item = copy_containers(item, [attributes.get(name) for name in names])
        return item


class Step(Node, Inlet[I_contra], Outlet[O_co]):
    """A node that takes items and sends items. Define `on_item`, and call `emit` in it.

    This one sends each reading that is more than `limit` above the one before. With `snapshot` and `restore` it
    remembers the last reading after a restart.

    ```python
    class Jumps(sw.Step[float, float]):
        def __init__(self, name: str, limit: float) -> None:
            super().__init__(name)
            self.limit = limit

        def opened(self) -> None:
            self.last: float | None = None

        def on_item(self, item: float) -> None:
            if self.last is not None and item > self.last + self.limit:
                self.emit(self.out, item)
            self.last = item

        def snapshot(self) -> float | None:
            return self.last

        def restore(self, state: float) -> None:
            self.last = state
    ```

    If your node keeps items back, set `self.holds` to their number. The run then counts those that get lost.

    All branches of a graph get the same object, not copies. So do not change an item: send a new one, such as
    `{**item, "total": 3}`. `sw.testing.check_logic` finds nodes that change items.
    """

    in_: In[I_contra]
    out: Out[O_co]
    error: Out[Failure[Any]]


class Sink(Node, Inlet[I_contra]):
    """A node in which items leave the graph. Define `on_item`.

    ```python
    class Lines(sw.Sink[str]):
        def __init__(self, name: str, path: str) -> None:
            super().__init__(name)
            self.path = path

        def opened(self) -> None:
            self.file = open(self.path, "a")

        def on_item(self, item: str) -> None:
            print(item, file=self.file)

        def closed(self) -> None:
            self.file.close()
    ```
    """

    in_: In[I_contra]
    error: Out[Failure[Any]]

    guarantee: str = "at least once"
    """How often an item takes effect if a run resumes from a checkpoint."""

    def restart_from(self, kept: Any) -> Any:
        """Return the present state: what this run has written stays, and would not be written again."""
        return self.snapshot()

    if not TYPE_CHECKING:  # only for the message; type checkers must go on refusing `sink >> …`

        def __rshift__(self, target: object) -> object:
            raise GraphError(f"{self.name} is a sink: draw {target!r} from a node before it")


def role_of(node: Node) -> Literal["source", "step", "sink"]:
    """Return the role of a node, as a Status names it."""
    if not node.inputs:
        return "source"
    return "sink" if isinstance(node, Sink) else "step"


def configure_node(node: Node, config: Config | None) -> None:
    """Give the running copy of a node a configuration. Use this instead of `node.configure`.

    Its expressions get the values of their settings; without a configuration, the defaults. Its method `configure` is
    called only for a configuration that has more than tuning.
    """
    give_settings(node, config)
    if config is not None and not isinstance(config, NoSettings):
        node.configure(config)


__all__ = ["Node", "Sink", "Step"]
