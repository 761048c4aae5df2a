"""The base class of nodes that call a function of the user's, and checks of what such functions return."""

from __future__ import annotations

from collections.abc import Callable
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.errors import ConfigError, GraphError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.checks.user_functions import kind_of, not_awaited_error, wrong_kind_error
from streamweave_lab.graph.fields.picking import is_named, picker
from streamweave_lab.graph.node import Node

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config

C = TypeVar("C", bound="Config")

Failed = list[tuple[int, BaseException]]
"""The items of a batch that were rejected: the index of each, ascending, and the error."""

NOT_VALUES: frozenset[object] = frozenset((CoroutineType, AsyncGeneratorType, GeneratorType))
"""Types that a function returns by mistake, because it should have been awaited or iterated."""


class FunctionNode(Node):
    """A node with a function of the user's. If the function asks for it, it is given the current configuration."""

    config_type: type[Config] | None = None
    """The class of the configuration that the function takes as its last argument; None if it takes none."""

    one_value: bool = False
    """Whether the node sends what the function returns as it is. Such a node refuses generator functions."""

    @property
    def functions(self) -> tuple[Callable[[Any], Any], ...]:
        """The functions called for an item, with the current configuration bound to them."""
        return (self._logic,)

    def configure(self, config: Config) -> None:
        """Use `config` from the next item on. Raises: ConfigError if it is not of the class that was drawn."""
        if self.config_type is not None:
            self._check_config(config)
            self._set_logic(self._bind(config))

    def _check_config(self, config: Config | None) -> None:
        """Raise ConfigError if the function takes a configuration, and this one is not of its class."""
        wanted = self.config_type
        if wanted is None or isinstance(config, wanted):
            return
        name = wanted.__name__
        if config is None:
            problem = _wrong_config(wanted, "the run has no configuration")
        elif type(config).__name__ == name:
            problem = (
                f"the class {name} was defined again, and its function and the configuration have different versions; "
                f"draw the graph again, and start it with {name}(**dict(config))"
            )
        else:
            problem = _wrong_config(wanted, f"the run has a {type(config).__name__}")
        raise ConfigError(self.name, (problem,))

    def _set_function(self, f: Callable[..., Any], config: type[Config] | None) -> None:
        """Check and keep the arguments. Raises: GraphError if `f` cannot be used, or `config` is not a class."""
        if not callable(f):
            raise GraphError(f"{self!r} needs a function, not {f!r}")
        self._check_kind(f)
        if config is not None and not isinstance(config, type):
            raise GraphError(f"{self!r}: config= needs the class of your configuration, not {config!r}")
        self._f = f
        self.config_type = config
        self._set_logic(f if config is None else _without_config(self.name, config))

    def _set_picker(self, f: Any, config: type[Config] | None, read: Callable[..., Any] = picker) -> None:
        """Do the same if `f` may also be a field name, a list of names or an expression."""
        if is_named(f) and config is not None:
            raise GraphError(f"{self!r}: config= needs a function of an item and the configuration, not {f!r}")
        self._set_function(read(self, "f", f) if is_named(f) else f, config)

    def _check_kind(self, f: Callable[..., Any]) -> None:
        """Raise GraphError if this node cannot use what `f` returns."""
        kind = kind_of(f)
        usable = (self.awaits and kind == "coroutine") or (kind == "generator" and not self.one_value)
        if kind is not None and not usable:
            raise wrong_kind_error(self, "f", f, kind)

    def _bind(self, config: Any) -> Callable[..., Any]:
        f = self._f
        return lambda item: f(item, config)

    def _set_logic(self, logic: Callable[..., Any]) -> None:
        self._logic, self._checked_logic = logic, refusing_coroutines(self.kind, logic)

    def _reject_failed(self, batch: Batch, failed: Failed) -> list[float] | None:
        """Reject the items of `batch` that failed, and return the event times of the others."""
        times = batch.times
        for index, error in failed:
            self.reject(batch.items[index], error, None if times is None else times[index])
        if times is None:
            return None
        kept = list(times)
        for index, _ in reversed(failed):
            del kept[index]
        return kept


def _without_config(node: str, wanted: type[Config]) -> Callable[..., Any]:
    """Return a function that says that the configuration is missing.

    It holds only texts, and not the node, so that it can be sent to a worker process.
    """
    problem = _wrong_config(wanted, "the run has no configuration")

    def raise_error(*_: Any) -> Any:
        raise ConfigError(node, (problem,))

    return raise_error


def _wrong_config(wanted: type[Config], but: str) -> str:
    name = wanted.__name__
    return f"its function takes a {name}, but {but}; start the graph with config={name}()"


def is_async(f: object) -> bool:
    """Return whether `f` must be awaited, as far as that can be known without calling it."""
    return kind_of(f) == "coroutine"


def refusing_coroutines(kind: str, logic: Callable[..., Any]) -> Callable[[Any], Any]:
    """Return `logic` with a check: it raises NotAwaitedError, naming a node of this kind, if it returns a coroutine.

    The check is too slow for every item. Loops use it until one item has passed, and `logic` itself after that.
    """

    def check(item: Any) -> Any:
        answer = logic(item)
        if type(answer) is CoroutineType:
            raise not_awaited_error(kind, answer)
        return answer

    return check


def check_value(node: Node, argument: str, value: Any) -> None:
    """Reject a coroutine or generator that the function given as `argument` returned in the place of a value.

    To save a call for each item, call this only if `type(value) in NOT_VALUES`.

    Raises: NotAwaitedError for a coroutine, which is closed; TypeError for a generator.
    """
    _check(f"{node.kind}({argument}=…)", argument, value)


def check_key(key: Any) -> None:
    """Reject a coroutine or generator as the key of a dictionary that does not know its node.

    It is enough to check new keys, because each coroutine and each generator is one.
    """
    if type(key) in NOT_VALUES:
        _check("key=", "key", key)


def _check(where: str, argument: str, value: Any) -> None:
    if type(value) is CoroutineType:
        raise not_awaited_error(where, value)
    if type(value) in NOT_VALUES:
        kind = type(value).__name__.replace("_", " ")
        raise TypeError(f"{argument}= returned the {kind} {value.__qualname__!r} instead of a value")
