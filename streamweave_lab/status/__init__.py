"""The Status, a document that describes a run at one moment, and the answers that are computed from it.

Read `document.py` first. The console, the commands, the HTTP probes and the metrics all use this folder, so that they
say the same about a run.
"""
