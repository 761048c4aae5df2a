"""Random graphs of built-in nodes, operated at random moments, must give the results of plain Python.

A seed draws a graph with its data (`parts/`) into a plan (`plan.py`), which knows what each sink must hold in the end
(`model.py`). The graph runs on one loop (`on_one_loop.py`) or on shards (`on_shards.py`), and `trial.py` judges it.
Either its input is large, or the package's thresholds are tiny (`scales.py`), so the code for large state runs.

    python -m tests.random_graphs --seed 1000 --cases 500    # more seeds; --help has the other scale, clock and place
    python -m tests.random_graphs --show 17                  # the graph of one seed, and what was done to it

`tests/engine/core/test_random_graphs.py` checks the laws of the engine with small nodes that are made for that.
"""
