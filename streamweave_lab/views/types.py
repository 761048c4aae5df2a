"""The widgets that nodes name in their annotations.

Only type checkers and documentation tools import this file, because it needs the extra `console`.
"""

from streamweave_lab.jupyter.charts.chart import Chart
from streamweave_lab.jupyter.tables.table import Table

__all__ = ["Chart", "Table"]
