"""Two ways to reach the code for large inputs: a few hundred rows with tiny thresholds, or inputs that are large."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from importlib import import_module

import pytest

_TINY_THRESHOLDS = {
    "connector_base.driver.common": {"MAX_WAITING_ROWS": 64},
    "engine.core.columns.stamps": {"_STRETCH": 8, "_FEWEST_SORTED": 2, "_FEWEST_CELLS": 8},
    "engine.core.runners.fusion": {"CHAINED_TURNS": 4, "QUICK_TURN": 1.0, "_RARE_BRANCH_ITEMS": 2},
    "engine.core.runners.long_work": {"_FIRST_GROUP": 1, "_LARGEST_GROUP": 3, "TURN_SECONDS": 5e-5},
    "engine.core.snapshots.changed_keys": {"SMALL_STATE": 20, "_FRAME_WEIGHT": 600, "_PIECE_COST": 0},
    "engine.tracing.copies": {"PIECE": 40},
    "graph.on_columns": {"_FEW_ROWS": 4},
    "operators.clocked.earliest_time": {"_TOLERATED_REMOVED": 2},
    "operators.clocked.throttle": {"_TOLERATED_OUTDATED": 2},
    "operators.clocked.timers": {"_TOLERATED_CANCELLED": 2},
    "operators.collected.items": {"_FEWEST_ROWS": 3, "_ROWS_AT_ONCE": 5},
    "operators.combining.enriching.by_event_time": {"_ITEMS_PER_TURN": 2},
    "operators.combining.join": {"_PAIRS_PER_TURN": 2, "_FORGOTTEN_AT_ONCE": 3},
    "operators.combining.matching.buffering": {"FEWEST_ROWS": 2},
    "operators.combining.merge": {"_ITEMS_PER_TURN": 2},
    "operators.combining.on_columns.as_of": {"_ROWS_AT_ONCE": 3},
    "operators.combining.on_columns.entries": {"_MADE_AT_ONCE": 5},
    "operators.combining.on_columns.held": {"_ENTRIES_AT_ONCE": 5},
    "operators.combining.on_columns.key_codes": {"_SPARE_KEYS": 4},
    "operators.combining.on_columns.ranges": {"_PAIRS_AT_ONCE": 7},
    "operators.combining.on_columns.windows": {"_ROWS_AT_ONCE": 9},
    "operators.combining.sorting": {"_FEWEST_ROWS": 2},
    "operators.combining.waiting_columns": {"_LONG": 8, "_PIECE": 32, "_COPIED_TOGETHER": 3, "_FEWEST_MADE": 2},
    "operators.keyed.keyed_step": {"_KEYS_TOUCHED_AT_ONCE": 3},
    "operators.keyed.table": {"_KEYS_AT_ONCE": 5, "_FEW_KEYS": 4},
    "operators.reduce": {"PIECE": 40},
    "operators.deep_copies.copies": {"PIECE": 40, "_CHUNK": 4},
    "operators.windows.counting": {"_SPARE_HEAP_ENTRIES": 2},
    "operators.windows.on_columns.few_rows": {"FEWEST_ROWS": 3, "FEWEST_COPIES": 8, "_CACHED_ROWS": 16},
    "operators.windows.on_columns.packed_keys": {"_KEYS_AT_ONCE": 3},
    "operators.windows.on_columns.packed_slices": {"_KEYS_AT_ONCE": 3},
    "operators.windows.on_columns.placing": {"_FEW_INTERVALS": 3, "_FEWEST_PACKED": 3},
    "operators.windows.on_columns.sliding": {"_MOST_COPIES": 16},
    "operators.windows.sessions.session": {"MAX_IN_TUPLE": 2, "_SORTED_AT_ONCE": 3},
    "operators.windows.sessions.session_list": {"MAX_BLOCK_LENGTH": 4},
    "operators.windows.slices.stacks": {"_KEYS_PER_CHUNK": 2},
    "operators.windows.slices.state": {"_FEWEST_PACKED_KEYS": 1},
    "operators.windows.sliding": {"MANY_WINDOWS": 5, "_WINDOWS_PER_CHUNK": 2},
    "operators.windows.window": {"MANY_WINDOWS": 5},
    "operators.windows.window_state": {"_CHUNK": 2, "_FREED_AT_ONCE": 3, "_FEWEST_PANES": 3},
    "state.codec.delta_spool": {"IN_MEMORY_BYTES": 500},
    "state.spool": {"IN_MEMORY_BYTES": 500},
    "state.stores.piece_logs.stored_form": {"IN_MEMORY_BYTES": 500},
}


@dataclass(frozen=True)
class Scale:
    """The sizes of a case. A seed chooses from each tuple."""

    rows: tuple[int, ...]
    """Of a source."""
    keys: tuple[int, ...]
    capacities: tuple[int | None, ...]
    """Of the edges, in the graphs that set any."""
    most_work: int
    """A graph whose edges would carry more items than this is drawn again."""
    rare: int
    """One row in so many is refused or becomes a burst. A prime."""
    burst: int
    concurrency: int
    seconds: float
    """The length of a node's timers."""
    thresholds: Mapping[str, Mapping[str, float]]
    """The constants to change, by module."""


TINY = Scale(
    rows=(3, 60, 120, 300),
    keys=(3, 8, 30, 100),
    capacities=(1, 3, 16, None),
    most_work=3_000,
    rare=53,
    burst=40,
    concurrency=4,
    seconds=0.003,
    thresholds=_TINY_THRESHOLDS,
)
LARGE = Scale(
    rows=(300, 15_000, 30_000, 50_000),
    keys=(10_000, 20_000, 20_000, 100_000),
    capacities=(None,),
    most_work=300_000,
    rare=14_983,
    burst=12_000,
    concurrency=64,
    seconds=0.05,
    thresholds={},
)


@contextmanager
def changed(thresholds: Mapping[str, Mapping[str, object]]) -> Iterator[None]:
    """Change constants of the package for a while. Raises: ImportError or AttributeError if one does not exist."""
    # All imports come first, or a module could copy a changed value from another and keep it.
    modules = {name: import_module(f"streamweave_lab.{name}") for name in thresholds}
    with pytest.MonkeyPatch.context() as monkeypatch:
        for name, constants in thresholds.items():
            for constant, value in constants.items():
                monkeypatch.setattr(modules[name], constant, value)
        yield
