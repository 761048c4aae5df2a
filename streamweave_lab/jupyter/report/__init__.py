"""The report of a run, as one HTML file.

Read `page.py` first.
"""
