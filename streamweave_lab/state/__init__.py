"""Checkpoints: how the state of a graph is encoded, where it is kept, and who may write it.

Read `store.py` first. `codec/` turns state into bytes, `stores/` keeps them, and `lease.py` admits one writer.
"""

from __future__ import annotations

from streamweave_lab.state.store import Checkpoint, EncodedState, Info, Store

__all__ = ["Checkpoint", "EncodedState", "Info", "Store"]
