"""Calls to services and models.

Read `call.py` first. `attempts.py` has the rule for trying again, which Retry uses too, and `pace.py` keeps a rate.
"""
