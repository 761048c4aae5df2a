"""Let workers store and send objects of classes that they cannot import, such as those of notebook cells.

cloudpickle sends such a class by value. The codec that stores state and items looks classes up by name, so it would not
find that one. A `SpreadPlan` therefore carries a `SentClasses`, which registers them with the codec when it is
unpickled.
"""

from __future__ import annotations

from io import BytesIO
from typing import Any

from streamweave_lab.state.codec.codec import reduced_error
from streamweave_lab.state.codec.objects import make_known


class SentClasses:
    """The classes of a graph that are sent by value, with their qualified names."""

    def __init__(self, names: dict[type, str]) -> None:
        self._names = names
        for cls, name in names.items():
            if cls.__qualname__ != name:  # cloudpickle keeps only the last part
                cls.__qualname__ = name
            make_known(cls)

    def __reduce__(self) -> tuple[Any, ...]:
        # Unpickling calls `__init__` again, which registers the classes in the receiving process.
        return SentClasses, (self._names,)

    @classmethod
    def of(cls, value: object) -> SentClasses:
        """Return the classes that cloudpickle sends by value when it pickles `value`."""
        import cloudpickle  # an optional dependency, which a graph on workers needs anyway

        names: dict[type, str] = {}

        class Finder(cloudpickle.Pickler):  # type: ignore[misc] # cloudpickle has no types
            def reducer_override(self, obj: Any) -> Any:
                reduced = reduced_error(obj) if isinstance(obj, BaseException) else super().reducer_override(obj)
                if isinstance(obj, type) and reduced is not NotImplemented:  # NotImplemented: sent by name
                    names[obj] = obj.__qualname__
                return reduced

        Finder(BytesIO()).dump(value)
        return cls(names)
