"""Inspect the user's functions and classes by their bytecode, which needs no source text.

The main use is to tell whether code is still the same: after a notebook cell has run again, or when a run resumes from
a checkpoint. Read `definitions.py` first.

Do not use bytecode to decide a value or to suppress a warning, because the spelling of code must not matter. To learn
what code changes, observe the values: see `graph/copying/imprints.py`.
"""
