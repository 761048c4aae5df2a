"""Convert a node's state per key, which is a dict, to the shape that it has in the node's snapshot.

Nodes save such a table in different forms, such as a list of pairs. Checkpoints store the name of the form, so the
names must not change.
"""

from __future__ import annotations

from typing import Any, Literal

Form = Literal["dict", "items", "keys", "values", "rows"]
"""A dict; a list of pairs; a set of the keys; a list of the values; or a list of `(key, *value)`."""


def in_form(form: Form, entries: dict[Any, Any]) -> Any:
    """Return the entries of a table as a snapshot has them."""
    match form:
        case "dict":
            return entries
        case "items":
            return [*entries.items()]
        case "keys":
            return {*entries}
        case "values":
            return [*entries.values()]
        case "rows":
            return [(key, *value) for key, value in entries.items()]
