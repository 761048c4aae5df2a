"""How a class of nodes declares its ports, and how a misspelt port is reported."""

from __future__ import annotations

import re
from difflib import get_close_matches
from functools import lru_cache
from typing import TYPE_CHECKING, Any, ClassVar

from streamweave_lab.graph.checks.familiar_names import hint_for
from streamweave_lab.helpers.typehints import annotations_of, as_written

_PORT_TYPE = re.compile(r"^(?:\w+\.)*(In|Out)\b")
"""Matches the text of an annotation such as `In[int]` or `sw.Out[Reading]`. Annotations may be strings."""


class DeclaredPorts:
    """The base of `Node` that reads ports from annotations, such as `hot: sw.Out[Reading]`."""

    _in_names: ClassVar[tuple[str, ...]] = ()
    """The names of the input ports of the class and its bases. `_out_names` has the output ports."""
    _out_names: ClassVar[tuple[str, ...]] = ()

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        bases = [base for base in cls.__bases__ if issubclass(base, DeclaredPorts)]
        inputs = list(dict.fromkeys(name for base in bases for name in base._in_names))
        outputs = list(dict.fromkeys(name for base in bases for name in base._out_names))
        for attribute, annotation in annotations_of(cls).items():
            # `__origin__` is the class without its type argument. `as_written` gives the text of an annotation.
            match = _PORT_TYPE.match(as_written(getattr(annotation, "__origin__", annotation)))
            if match:
                names = inputs if match[1] == "In" else outputs
                port = "in" if attribute == "in_" else attribute
                if port not in names:
                    names.append(port)
        cls._in_names, cls._out_names = tuple(inputs), tuple(outputs)

    if not TYPE_CHECKING:  # a type checker would take every attribute for one that exists

        def __getattr__(self, name: str) -> Any:
            """Explain a missing attribute. Python calls this only if the usual lookup has failed."""
            if hasattr(type(self), name):  # a property raised AttributeError: show that error
                return object.__getattribute__(self, name)
            raise AttributeError(_missing_attribute_message(self, name))


def attribute_of(port: str) -> str:
    """Return the attribute of a node that holds a port: `in` is a keyword, so that port is at `in_`."""
    return "in_" if port == "in" else port


@lru_cache(1024)  # each checkpoint asks every node for optional hooks with `hasattr`
def _nearest(name: str, *names: str) -> list[str]:
    return get_close_matches(name, names, n=1)


def _missing_attribute_message(node: Any, name: str) -> str:
    """Return what is wrong if a node has no attribute `name`, with the nearest name that it has."""
    kind = type(node)
    if "inputs" not in vars(node):  # `Node.__init__` sets it
        return f"{kind.__name__}: call super().__init__(name) first in its __init__"
    port = name.removeprefix("on_")
    if name.startswith("on_") and port in node._in_names:
        return f"{node!r} must define {name}(item), which takes the items of its port {port}"
    ports = [attribute_of(each) for each in (*node.inputs, *node.outputs)]
    # Sinks such as Collect and Count keep their results in these.
    result_attributes = [attribute for attribute in ("items", "count") if hasattr(kind, attribute)]
    if close := _nearest(name, *ports, *result_attributes):
        hint = f"did you mean {close[0]}?"
    else:
        hint = f"its ports are {', '.join(ports)}"
        if result_attributes:
            hint += f"; what it received in a run is in .{result_attributes[0]}"
    return f"{kind.__name__} {vars(node).get('name', '')!r} has no {name!r}; {hint_for(name) or hint}"
