"""PerKey: an attribute of a KeyedStep that has a value for each key.

It is a descriptor, and holds no values itself. They are in the node, as `node._values[attribute name][key]`, and
`node.key` is the key that is being processed. Each mutable value that is read or set is also noted in
`node._handed_out`, so that the node's `emit` knows that it must copy what it sends.
"""

from __future__ import annotations

from copy import deepcopy
from typing import TYPE_CHECKING, Any, Generic, Self, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import NotRunningError
from streamweave_lab.graph.copying.value_shapes import SCALARS, can_change
from streamweave_lab.graph.own_names import as_defined

if TYPE_CHECKING:
    from streamweave_lab.operators.keyed.keyed_step import KeyedStep

V = TypeVar("V", bound=Any, default=Any)


class PerKey(Generic[V]):
    """An attribute of a `KeyedStep` that has a value for each key, and is saved in checkpoints.

        class Clicks(sw.KeyedStep):
            clicks = sw.PerKey(0)

            def on_item(self, item):
                self.clicks += 1

    The attribute is that of the key whose item or timer is being processed. A key without a value has `initial`. Each
    key gets its own copy of it, so a list or a dataclass may be changed in place. `emit` sends a copy too: after
    `self.emit(self.out, self.clicks)` you may call `self.clicks.clear()`. That holds for values of any class. The
    event `node.value_shared` warns of one that cannot be copied, or that has more than about 5,000 entries and is sent
    again and again. From then on only its outermost list, dict, set, deque or array is copied.

    Change a key's value only while that key is being processed, and let no two keys share a value that changes.
    Otherwise a checkpoint may miss the change.
    """

    def __init__(self, initial: V) -> None:
        self._initial = initial
        self._is_initial_shared = not can_change(initial)

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    @overload
    def __get__(self, node: None, owner: type) -> Self: ...
    @overload
    def __get__(self, node: KeyedStep[Any, Any, Any], owner: type) -> V: ...
    def __get__(self, node: KeyedStep[Any, Any, Any] | None, owner: type) -> Any:
        if node is None:
            return self
        values = self._values_in(node)
        key = node.key
        if key in values:
            value = values[key]
        elif self._is_initial_shared:
            return self._initial
        else:
            value = values.setdefault(key, deepcopy(self._initial))
        if type(value) not in SCALARS:
            node._handed_out[self._name] = value
        return value

    def __set__(self, node: KeyedStep[Any, Any, Any], value: V) -> None:
        self._values_in(node)[node.key] = value
        if type(value) not in SCALARS:
            node._handed_out[self._name] = value

    def __delete__(self, node: KeyedStep[Any, Any, Any]) -> None:
        self._values_in(node).pop(node.key, None)

    def _values_in(self, node: KeyedStep[Any, Any, Any]) -> dict[Any, V]:
        """Return this attribute's values in `node`, by key."""
        if node._outbox is None:  # no run has opened this node
            raise NotRunningError(node.name, self._name)
        try:
            values: dict[Any, V] = (node._values or {})[self._name]
        except AttributeError:  # the node has no `_values`
            raise TypeError(
                f"{self._name} is a PerKey value, so {type(node).__name__} must be a sw.KeyedStep"
            ) from None
        return values


def per_key_names(cls: type) -> list[str]:
    """Return the names of the PerKey values of a class, those of its bases first."""
    names: list[str] = []
    for base in reversed(cls.__mro__):
        # `as_defined` is `vars(base)` as the class body wrote it.
        names += [name for name, value in as_defined(base).items() if isinstance(value, PerKey)]
    return list(dict.fromkeys(names))


def initials_in(cls: type) -> dict[str, object]:
    """Return the first value of each PerKey of a class, by its name."""
    members = {name: value for base in reversed(cls.__mro__) for name, value in as_defined(base).items()}
    return {name: value._initial for name, value in members.items() if isinstance(value, PerKey)}
