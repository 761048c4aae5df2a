"""Serve a run over HTTP.

Read `routes.py` first.
"""
