"""Write the command line with which a service goes back: its own, with another `--resume`."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path

from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.state.savepoint_returns import returns_of
from streamweave_lab.state.store import Store

_REPLACED_FLAGS = ("--fresh", "--allow-changed", "--standby")
_REPLACED_OPTIONS = ("--resume", "--again")


def back_command(words: Sequence[str], folder: Path, store: Store, graph: str, place: str, allow_changed: bool) -> str:
    """Return the line for a shell. `words` have started the service in `folder`. Raises: StateError."""
    kept, rest = [], iter(words)
    for word in rest:
        if word in _REPLACED_OPTIONS:
            next(rest, None)  # its value
        elif word not in _REPLACED_FLAGS and word.partition("=")[0] not in _REPLACED_OPTIONS:
            kept.append(hide_undeclared(word))
    kept += ["--resume", place]
    if earlier_returns := sum(each.name == place for each in returns_of(store, graph)):
        kept += ["--again", str(earlier_returns)]
    if allow_changed:
        kept.append("--allow-changed")
    return f"cd {shlex.quote(str(folder))} && {shlex.join(kept)}"
