"""Calls to services and models.

Read `call.py` first. `attempts.py` has the rule for trying again, which Retry uses too, and `failures.py` reads the
errors of clients. `rate.py` has the limits that users state, and `pace.py` and `pacing.py` keep them.
"""
