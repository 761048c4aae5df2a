"""The settings of a graph: read from files and the environment, validated together, and changed during a run.

Read `model.py` first. It defines `Config`, the pydantic model that users subclass. `sources.py` reads each source of
values, and `layers.py` merges and validates them. `diff.py` and `history.py` serve changes during a run.
`tuning.py` adds the arguments of nodes, which any configuration can set.

`import streamweave_lab` imports this folder, so it must import nothing slow.
"""
