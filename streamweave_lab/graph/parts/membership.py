"""Find the parts that some paths use, and the parts to which each node belongs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.port import ClosedPath
from streamweave_lab.graph.supervision import Supervision

if TYPE_CHECKING:
    from streamweave_lab.graph.parts.part import Part

Membership = Mapping[str, tuple[str, ...]]
"""By the name of a node: the names of its parts, the outermost first. A node outside all parts is left out."""


def outermost_parts(paths: Iterable[object]) -> list[Part]:
    """Return the parts that `paths` use, except those that lie inside another of them."""
    used = dict.fromkeys(part for path in paths if isinstance(path, ClosedPath) for part in path.parts)
    return [part for part in used if not any(_is_inside(part, other) for other in used)]


def _is_inside(part: Part, outer: Part) -> bool:
    return any(inner is part or _is_inside(part, inner) for inner in outer._inner)


def membership_in(owner: str, parts: Iterable[Part], known: Membership) -> Membership:
    """Return the membership of the nodes of `parts`, together with what is `known`. `owner` begins an error's message.

    Raises: GraphError if a node is in two parts, of which neither contains the other.
    """
    combined = dict(known)
    for part in parts:
        for node in part.nodes:
            names = (part.name, *part._membership.get(node, ()))
            shorter, longer = sorted((combined.get(node, names), names), key=len)
            if longer[-len(shorter) :] != shorter:
                raise GraphError(
                    f"{owner}: the node {node!r} is in two parts, {'/'.join(shorter)!r} and {'/'.join(longer)!r}; "
                    f"keep a shared node outside both, or give each part its own"
                )
            combined[node] = longer
    return combined


def supervision_in(parts: Iterable[Part]) -> dict[str, Supervision]:
    """Return the policies that these parts have for their nodes."""
    return {node: policy for part in parts for node, policy in part.supervise.items()}
