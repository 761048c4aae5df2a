"""Tell the rules when the input of a node cannot be compared with its past, and which sources are held back."""

from __future__ import annotations

from typing import Any, cast

from streamweave_lab.graph.source import Source
from streamweave_lab.status.signals.look import StatusLook

_OFTEN = 0.3
_LATELY_SECONDS = 20.0
_GAINED_SECONDS = 20.0
_GAINED_SHARE = 0.1
"""A source catches up if its data has become younger by both. So a replay of last year does not."""


class Inputs:
    """Follows the sources of one run."""

    def __init__(self) -> None:
        self._ended: set[str] = set()
        self._oldest: dict[str, float] = {}
        self._blocked: dict[str, float] = {}
        self._held_at: dict[str, float] = {}

    def follow(self, look: StatusLook) -> None:
        """Fill in `held_back`, `with_other_input` and `in_history` of a look."""
        for node in look.status.nodes:
            if node.role != "source" or node.name in self._ended:
                continue
            name, is_other = node.name, node.state == "ended"
            if node.blocked_seconds - self._blocked.get(name, 0.0) >= _OFTEN * look.seconds:
                self._held_at[name] = look.at
            self._blocked[name] = node.blocked_seconds
            if is_other:
                self._ended.add(name)
            elif node.data_age is not None:
                age = node.data_age - (node.quiet_seconds or 0.0)
                oldest = self._oldest.get(name, age)
                is_other = oldest - age > max(_GAINED_SECONDS, _GAINED_SHARE * oldest)
                self._oldest[name] = age if is_other else max(age, oldest)
            is_paced = cast("Source[Any]", look.graph[name]).pauses
            if node.is_copying or (node.expected is not None and look.status.bottleneck is not None and not is_paced):
                look.in_history |= {name, *look.after(name)}
            if is_other or name in look.in_history:
                look.with_other_input |= {name, *look.after(name)}
        look.held_back = {name for name, at in self._held_at.items() if look.at - at <= _LATELY_SECONDS}
