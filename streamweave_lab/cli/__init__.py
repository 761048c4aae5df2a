"""The command `streamweave-lab`, built with click.

Read `main.py` first. It lists the subcommands, which are in `commands/`. `service/` runs a graph as a process of its
own. The other files are shared by the subcommands: options, output, errors, and loading a graph or a store.
"""
