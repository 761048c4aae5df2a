"""The widgets that nodes and traces name in their annotations.

Only type checkers and documentation tools import this file, because it needs the extra `console`.
"""

from streamweave_lab.jupyter.charts.chart import Chart
from streamweave_lab.jupyter.tables.table import NodeTable
from streamweave_lab.jupyter.trace.widget import TracePicture

__all__ = ["Chart", "NodeTable", "TracePicture"]
