"""`bash tests/run changed` runs the part of `systems` that a change needs. Read `__main__.py` first."""
