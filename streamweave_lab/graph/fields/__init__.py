"""Field names in the place of functions: `key="sensor"` and `sw.col("temp") > 0`.

Read `expressions.py` first.
"""
