"""Read the live objects of a run, and turn them into its Status: the frozen document that every view shows.

These modules only read, and may do so from any thread. The rules that judge the figures are in `status/`.

Read `build_status.py` first.
"""
