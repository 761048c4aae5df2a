"""Folds: the aggregates of Window and Reduce, such as `sw.count()` and `sw.mean("temp")`, updated item by item.

Read `folds.py` first.

`arithmetic.py` and `quantiles.py` calculate, `several.py` makes one fold of a dict of them, and `result_rows.py` turns
its results into flat rows.
"""
