"""The record: the figures, events and end of each run, kept in its store so that they outlive the process.

Read `recorder.py` first. It samples a run, `writer.py` writes the samples, and `reading.py` reads them back.
"""
