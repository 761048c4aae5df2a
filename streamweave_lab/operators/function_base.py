"""FunctionNode, the base class of nodes that call a user's function, and checks of what such functions return.

Map, Filter, Reduce, Retry and others derive from it. It keeps the user's function in three forms:

- `_f` is the function as it was given.
- `_logic` is what the node calls: `_f` with the run's current configuration bound to it, if it takes one. If `_f`
  is an expression, `_logic` has the current values of its settings.
- `_checked_logic` is `_logic` plus a check that the result is not a coroutine that nobody awaits.

The functions at the end catch the same mistake, and generators, in key functions and other arguments.
"""

from __future__ import annotations

from collections.abc import Callable
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any, TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.errors import ConfigError, GraphError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.checks.user_functions import kind_of, not_awaited_error, wrong_kind_error
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.facts import ANY_FIELD, Read
from streamweave_lab.graph.fields.no_values import refuse_aggregate
from streamweave_lab.graph.fields.picking import is_named, live_picker
from streamweave_lab.graph.fields.settings import Bind, TakesSettings, bound_function
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import reject_each
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.showing import show

C = TypeVar("C", bound="Config")

Failed = list[tuple[int, BaseException]]
"""The items of a batch that were rejected: the index of each, ascending, and the error."""

NOT_VALUES: frozenset[object] = frozenset((CoroutineType, AsyncGeneratorType, GeneratorType))
"""Types that a function returns by mistake, because it should have been awaited or iterated."""


class FunctionNode(Node, TakesSettings):
    """A node with a function of the user's. If the function asks for it, it is given the current configuration."""

    config_type: type[Config] | None = None
    """The class of the configuration that the function takes as its last argument; None if it takes none."""

    one_value: bool = False
    """Whether the node treats the function's result as a single value. Such a node refuses generator functions."""

    @property
    def functions(self) -> tuple[Callable[[Any], Any], ...]:
        """The functions called for an item, with the current configuration bound to them."""
        return (self._logic,)

    def configure(self, config: Config) -> None:
        """Use `config` from the next item on. Raises: ConfigError if it is not an instance of `config_type`."""
        if self.config_type is not None:
            self._check_config(config)
            self._set_logic(self._bind(config))

    def _function_reads(self, use: Use = Use.VALUE) -> tuple[Read, ...]:
        """Return what the function reads, for the node's facts. A configuration may tell it to read any field."""
        return (Read(self._logic, use),) if self.config_type is None else (Read(self._f, use), ANY_FIELD)

    def _bind_expressions(self, bind: Bind) -> None:
        self._set_logic(bound_function(self._logic, bind))

    def _check_config(self, config: Config | None) -> None:
        """Raise ConfigError if the function takes a configuration, and this one is not of its class."""
        config_type = self.config_type
        if config_type is None or isinstance(config, config_type):
            return
        name = config_type.__name__
        if config is None:
            problem = _wrong_config_message(config_type, "the run has no configuration")
        elif type(config).__name__ == name:  # a notebook cell has defined the class again
            problem = (
                f"the class {name} was defined again, and its function and the configuration have different versions; "
                f"draw the graph again, and start it with {name}(**dict(config))"
            )
        else:
            problem = _wrong_config_message(config_type, f"the run has a {type(config).__name__}")
        raise ConfigError(self.name, (problem,))

    def _set_function(self, f: Callable[..., Any], config: type[Config] | None) -> None:
        """Check and keep the arguments. Raises: GraphError if `f` cannot be used, or `config` is not a class."""
        refuse_aggregate(self, f)
        if not callable(f):
            raise GraphError(f"{self!r} needs a function, not {f!r}")
        self._check_kind(f)
        if config is not None and not isinstance(config, type):
            raise GraphError(f"{self!r}: config= needs the class of your configuration, not {config!r}")
        self._f = f
        self.config_type = config
        self._set_logic(f if config is None else _without_config(self.name, config))

    def _set_picker(self, f: Any, config: type[Config] | None, read: Callable[..., Any] = live_picker) -> None:
        """Like `_set_function`, but `f` may also be a field name, a list of names or a `sw.col` expression.

        `read` turns these into a function of an item.
        """
        if is_named(f) and config is not None:
            raise GraphError(f"{self!r}: config= needs a function of an item and the configuration, not {f!r}")
        self._set_function(read(self, "f", f) if is_named(f) else f, config)

    def _set_concurrency(self, concurrency: int) -> None:
        """Keep `concurrency`. Raises: GraphError if it is less than 1, or more for a function that is not awaited."""
        if not isinstance(concurrency, int):
            raise GraphError(f"{self!r}: concurrency must be a whole number, not {show(concurrency)}")
        if concurrency < 1:
            raise GraphError(f"{self!r}: concurrency must be at least 1, not {concurrency}")
        if concurrency > 1 and not self.awaits:
            raise GraphError(
                f"{self!r}: concurrency={concurrency} needs a coroutine function, not {self._f!r}; "
                "sw.Call runs a plain function in threads"
            )
        self.concurrency = concurrency

    def _check_kind(self, f: Callable[..., Any]) -> None:
        """Raise GraphError if this node cannot use what `f` returns."""
        kind = kind_of(f)  # None for a plain function
        is_awaited = kind == "coroutine" and self.awaits  # a flag of Node: the engine awaits its work for each item
        is_iterated = kind == "generator" and not self.one_value
        if kind is not None and not is_awaited and not is_iterated:
            raise wrong_kind_error(self, "f", f, kind)

    def _bind(self, config: Any) -> Callable[..., Any]:
        """Return the user's function with `config` as its last argument."""
        f = self._f
        return lambda item: f(item, config)

    def _set_logic(self, logic: Callable[..., Any]) -> None:
        self._logic = logic
        # The remedy for a coroutine goes by the built-in class, whatever a subclass is called.
        built_in = next(kind for kind in type(self).__mro__ if is_package_module(kind.__module__))
        self._checked_logic = refusing_coroutines(built_in.__name__, logic)

    def _send_outcome(self, batch: Batch, out: list[Any], failed: Failed) -> None:
        """Reject the failed items of `batch`, and send the results of the others as far as the node has come."""
        times = batch.times
        if failed:
            reject_each(self, batch, failed)
        if times is not None and len(out) < len(times):
            times = list(times[: len(out) + len(failed)])
            for index, _ in reversed(failed):
                del times[index]
        self.send("out", out, times)


def _without_config(node_name: str, config_type: type[Config]) -> Callable[..., Any]:
    """Return the stand-in for the user's function until `configure` is called. It raises a ConfigError.

    It holds only texts, and not the node, so that it can be sent to a worker process.
    """
    problem = _wrong_config_message(config_type, "the run has no configuration")

    def raise_error(*_: Any) -> Any:
        raise ConfigError(node_name, (problem,))

    return raise_error


def _wrong_config_message(config_type: type[Config], actual: str) -> str:
    name = config_type.__name__
    return f"its function takes a {name}, but {actual}; start the graph with config={name}()"


def is_async(f: object) -> bool:
    """Return whether `f` must be awaited, as far as that can be known without calling it."""
    return kind_of(f) == "coroutine"


def refusing_coroutines(kind: str, logic: Callable[..., Any]) -> Callable[[Any], Any]:
    """Return `logic` with a check: it raises NotAwaitedError, naming a node of this kind, if it returns a coroutine.

    The check is too slow for every item. Loops use it until one item has passed, and `logic` itself after that.
    """

    def check(item: Any) -> Any:
        result = logic(item)
        if type(result) is CoroutineType:
            raise not_awaited_error(kind, result)
        return result

    return check


def check_value(node: Node, argument: str, value: Any) -> None:
    """Reject a coroutine or generator that the function given as `argument` returned in the place of a value.

    To save a call for each item, call this only if `type(value) in NOT_VALUES`.

    Raises: NotAwaitedError for a coroutine, which is closed; TypeError for a generator.
    """
    _refuse_non_value(f"{node.kind}({argument}=…)", argument, value)


def check_key(key: Any) -> None:
    """Reject a coroutine or generator as a key, like `check_value`, for callers that have no node to name.

    It is enough to check keys that are new, because a coroutine or generator never equals an earlier key.
    """
    if type(key) in NOT_VALUES:
        _refuse_non_value("key=", "key", key)


def _refuse_non_value(where: str, argument: str, value: Any) -> None:
    if type(value) is CoroutineType:
        raise not_awaited_error(where, value)
    if type(value) in NOT_VALUES:
        kind = type(value).__name__.replace("_", " ")
        raise TypeError(f"{argument}= returned the {kind} {value.__qualname__!r} instead of a value")
