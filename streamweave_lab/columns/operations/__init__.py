"""The work on columns of each operation, as `graph/operations/table.py` names it. Read `distinct.py` first.

Each function takes an expression and a batch, and returns a Vector. Where it would differ from rows, or a row would
fail, it raises a bare TypeError, ValueError or ArithmeticError, which `values_of` turns into `NeedsRows`.
"""
