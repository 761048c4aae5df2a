"""Continue a graph from saved state, on one event loop. Read `resume.py` first: it accepts or refuses a resume.

- `edits/` finds what has changed in the graph since the state was saved, and fits the state to that.
- `trials/` tries the resume on copies, and asks sources and sinks, before anything outside is changed.
- `replacing/` takes the state from an earlier run of this process, as when a cell runs again.

`launch/resume.py` finds the state. If workers have saved it, `cluster/resuming/` converts it first. What one node's
snapshot notes for these checks is in `engine/core/snapshots/marks/`.
"""
