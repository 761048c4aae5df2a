"""Give a run that goes back the settings of that time, so that a ruinous value does not come with it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from streamweave_lab.config.fields import flatten, leaves
from streamweave_lab.config.messages import short
from streamweave_lab.config.model import Config, NoSettings, untuned
from streamweave_lab.config.tuning import dotted, tuned_values
from streamweave_lab.engine.reconfigure.fitting import tunable_arguments
from streamweave_lab.engine.reconfigure.lasting import with_lasting_values
from streamweave_lab.graph.graph import Graph


def public_values(config: Config | None) -> dict[str, Any]:
    """Return the settings and the tuning by dotted name, ready for JSON, with secrets masked."""
    return {} if config is None else flatten(type(config), config.public())


def changes_between(present: Config | None, earlier: Config | None) -> Iterator[str]:
    """Yield a text such as "minimum: 40 → 5" for each value that differs."""
    now, then = public_values(present), public_values(earlier)
    for name in {**now, **then}:
        old, new = (short(values[name]) if name in values else "as in the code" for values in (now, then))
        if name not in now or name not in then or now[name] != then[name]:
            yield f"{name}: {old} → {new}"


def with_earlier_settings(graph: Graph, config: Config | None, earlier: Mapping[str, Any]) -> Config | None:
    """Return `config` with the `earlier` public values, as if `configure` and `tune` had set them.

    Secrets, and settings that did not exist then, stay as they are. Raises: ConfigError if a value is not valid now.
    """
    present = NoSettings() if config is None else config
    model = type(present)
    then, now = flatten(model, earlier), public_values(present)
    in_code = dotted(model, tunable_arguments(graph, None))
    fields = [leaf.name for leaf in leaves(model) if not leaf.holds_secret]
    sections = {name.rpartition(".")[0] for name in fields}  # one that was None has a value of its own
    known = {*fields, *sections, *in_code}
    changes = {name: value for name, value in then.items() if name in known and (name, value) not in now.items()}
    tuned_since = [name for name in tuned_values(present) if name not in then]
    if not changes and not tuned_since:
        return config
    restored = untuned(present, tuned_since)
    changes |= {name: in_code[name] for name in tuned_since if name in tuned_values(restored)}  # the file tunes these
    return with_lasting_values(graph, present, restored.changed(**changes))
