"""Notice which nodes have other code than when their checkpoint was taken.

Each snapshot of a node saves a fingerprint of the node's code in its `marks`, a dictionary of metadata. The
fingerprints are made once, when the run begins, because a notebook may redefine a function while the run still uses the
old one. A fingerprint begins with the version of Python, and can only be compared within that version.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.instructions import PYTHON

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import NodeSnapshot, Turns
    from streamweave_lab.graph.graph import Graph

CODE = "code"
"""The key of the fingerprint in a snapshot's `marks`."""

_AT_THE_START: WeakKeyDictionary[Turns, dict[str, str]] = WeakKeyDictionary()
"""The fingerprints of each run, by its core: the scheduler that has its graph."""


def code_at_the_start(core: Turns, code: Definitions | None = None) -> Mapping[str, str]:
    """Return the fingerprint of each node's code. They are made at the first call, which is when the run begins.

    A caller that has just read the graph's `code` passes it, so that it is not read twice.
    """
    if core not in _AT_THE_START:
        _AT_THE_START[core] = (code or Definitions(core.graph)).fingerprints()
    return _AT_THE_START[core]


def nodes_with_new_code(graph: Graph, kept: Mapping[str, NodeSnapshot]) -> list[str]:
    """Return the nodes whose code differs from that of the run which saved the snapshots `kept`.

    A node is left out if its old code is unknown: it is new, or an older release or another Python has saved it.
    """
    before = {name: snapshot.marks.get(CODE, "") for name, snapshot in kept.items()}
    comparable = {name: fingerprint for name, fingerprint in before.items() if fingerprint.startswith(f"{PYTHON}:")}
    today = Definitions(graph).fingerprints()
    return [name for name, fingerprint in today.items() if name in comparable and comparable[name] != fingerprint]
