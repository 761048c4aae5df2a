"""The judge of harmless changes: one graph has one answer, whatever else is changed.

A seed draws a program (`program.py`): a question of the outside judge, a graph with users' code (`own_code.py`), or a
service in trouble (all in `drawing.py`). It also draws changes that must not matter (`changes.py`). The program runs
without them and with each (`watching.py`), and `verdicts.py` compares what each node has sent, and the diagnosis.

    python -m tests.judge.harmless --cases 500 --seed 0    # the outcomes by kind of change, and the seeds that fail
    python -m tests.judge.harmless --show 17               # one case: its program, its changes and the differences
"""
