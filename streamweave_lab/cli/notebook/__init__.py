"""Take a graph from a notebook, for `bundle` and for every command that is given NOTEBOOK.ipynb:graph.

Read `excerpt.py` first: it chooses the statements. `cells.py` reads them, `statements.py` finds their names, `runs.py`
finds graphs and runs among them, and `texts.py` writes the module and the warning.
"""
