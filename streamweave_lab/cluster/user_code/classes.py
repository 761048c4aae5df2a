"""Let workers store and send objects of classes that they cannot import, such as those of notebook cells."""

from __future__ import annotations

from io import BytesIO
from typing import Any

from streamweave_lab.state.codec.objects import make_known


class SentClasses:
    """The classes that a graph refers to. The codec finds them in each process to which this is sent."""

    def __init__(self, names: dict[type, str]) -> None:
        self._names = names
        for cls, name in names.items():
            if cls.__qualname__ != name:  # cloudpickle keeps only the last part
                cls.__qualname__ = name
            make_known(cls)

    def __reduce__(self) -> tuple[Any, ...]:
        return SentClasses, (self._names,)

    @classmethod
    def of(cls, value: object) -> SentClasses:
        """Return the classes that are sent along with `value`."""
        import cloudpickle  # only there with the extra, which a graph that is sent needs anyway

        names: dict[type, str] = {}

        class Finder(cloudpickle.Pickler):  # type: ignore[misc]
            def reducer_override(self, part: Any) -> Any:
                reduced = super().reducer_override(part)
                if isinstance(part, type) and reduced is not NotImplemented:
                    names[part] = part.__qualname__
                return reduced

        Finder(BytesIO()).dump(value)
        return cls(names)
