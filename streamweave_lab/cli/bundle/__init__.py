"""Make a *bundle*: a folder with a graph and all that it needs to run on another machine.

Read `contents.py` first: it puts the files together, from `uses.py`, `data.py`, `settings.py`, `requirements.py` and
`wheel.py`. `secrets.py` keeps secrets out of them, and `folder.py` writes them without touching what was edited.
"""
