"""Write graphs as text for Mermaid, a language for flowcharts, and read them back.

Read `export.py` first.
"""
