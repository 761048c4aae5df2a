"""Say how the configuration of a run that resumes differs from the one with which its checkpoint was written.

The new configuration already has the values that last from the earlier run (see `reconfigure/lasting.py`). So what
differs here is what the new start states otherwise, or no longer states. *Tuning* is the arguments of nodes in it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from streamweave_lab.config.diff import describe_differences
from streamweave_lab.config.messages import short
from streamweave_lab.config.model import Config, NoSettings
from streamweave_lab.config.tuning import section_of, take_table, tuning_of
from streamweave_lab.engine.reconfigure.fitting import tunable_arguments
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.store import Checkpoint


def config_differs(
    checkpoint: Checkpoint, graph: Graph, config: Config | None, *, label: str = "", made: str = "written"
) -> str:
    """Describe how a configuration of `graph` differs from that of a checkpoint; "" if it does not.

    The sentence calls the checkpoint by its id, unless it has a `label`. `made` says how it came to be.
    """
    present = NoSettings() if config is None else config
    if checkpoint.config is None or present.fingerprint() == checkpoint.config_sha256:
        return ""
    label = label or f"checkpoint {checkpoint.id}"
    model = type(present)
    old, new = dict(checkpoint.config), present.public()
    old_tuning = take_table(model, old).get(section_of(model), {})
    take_table(model, new)
    if old and isinstance(present, NoSettings):
        return f"{label} was {made} with a configuration, but this run has none"
    differences = "; ".join([*describe_differences(old, new), *_tuning_differences(old_tuning, graph, present)])
    return f"the configuration differs from that of {label}: {differences}" if differences else ""


def _tuning_differences(old: Mapping[str, Mapping[str, Any]], graph: Graph, config: Config) -> Iterator[str]:
    """Yield a sentence for each argument that was or is tuned, and that has another value now."""
    new = tuning_of(config)
    for node, values in tunable_arguments(graph._whole or graph, config).items():
        was_tuned, is_tuned = old.get(node, {}), new.get(node, {})
        for argument, value in values.items():
            name = f"{section_of(type(config))}.{node}.{argument}"
            if argument in was_tuned and was_tuned[argument] != value:
                source = "" if argument in is_tuned else ", as in the code"
                yield f"{name}: {short(was_tuned[argument])} → {short(value)}{source}"
            elif argument in is_tuned and argument not in was_tuned:
                yield f"{name}: new, {short(value)}"
