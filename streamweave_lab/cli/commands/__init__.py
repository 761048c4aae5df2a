"""The subcommands of `streamweave-lab`. Each is imported only when it is used, through the table in `cli/main.py`.

Read `run.py` first. The docstring of a click command is its `--help`.
"""
