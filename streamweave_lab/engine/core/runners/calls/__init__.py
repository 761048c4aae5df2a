"""How a run makes the calls of a `Call`.

Read `runner.py` first: it decides when a call begins. `caller.py` makes one, and `overtaking.py` lets checkpoints pass
items that must wait long. `keeping.py` saves finished results for a resume, in the form that `kept_results.py` has.
"""
