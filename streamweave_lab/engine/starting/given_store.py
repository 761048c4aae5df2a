"""Turn the option `store=` of a graph's methods into a store."""

from __future__ import annotations

from streamweave_lab.state.find_store import StoreOrPlace, as_store
from streamweave_lab.state.store import Store


def given_store(store: StoreOrPlace | None) -> Store | None:
    """Return the store, also if it was given as a path or URL; None without one. Raises: StateError."""
    return None if store is None else as_store(store)
