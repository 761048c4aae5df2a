"""The Window node, which groups the items of each key by time or number and sends a result for each group.

Read `window.py` first, then `window_state.py`, the base class of the logic for each size of window.

- `sizes.py` and `calendar.py` define the sizes that users choose; `folds/` defines the aggregates.
- `tumbling.py`, `sliding.py`, `slices/`, `sessions/`, `counting.py` and `processing_time.py` each have the logic of one
  kind of window.
- `open_windows.py` keeps the windows with a fixed start and end, and decides from when on their items are late.
- `on_columns/` adds whole NumPy columns to the same state, instead of one item at a time.
"""
