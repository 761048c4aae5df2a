"""The programs that a fire drill starts beside its service.

Read `supervisor.py` first.
"""
