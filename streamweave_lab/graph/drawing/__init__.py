"""Draw a graph as SVG, text or Mermaid.

Read `shape.py` first.
"""
