"""Inspect what a node holds by key, without changing it, and in steps so short that its run can go on.

Read `state_views.py` first. Look-ups of keys, estimates of sizes and the tables in a notebook all go through its views.
"""
