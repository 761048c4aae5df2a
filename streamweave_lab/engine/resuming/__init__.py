"""Continue a graph from saved state, on one event loop. Read `resume.py` first: it checks that the graph fits.

- `edits/` finds what has changed in the graph since the state was saved, and fits the state to that.
- `trials/` tries the resume on copies, and asks sources and sinks, before anything outside is changed.
- `replacing/` takes the state from an earlier run of this process, as when a cell runs again.

`cluster/resuming/` finds the state, and converts it if workers have saved it. A single node is refused by its marks
(`engine/core/snapshots/marks/`), or by its own `restore`, as a Window of another size is.
"""
