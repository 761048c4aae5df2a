"""The subcommands.

Read `run.py` first.
"""
