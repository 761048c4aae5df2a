"""Operate a run as a service: checks before the start, logs, metrics, alert rules, and files for deployment.

Read `preflight.py` first. The folders `config/`, `deploy/`, `logs/` and `metrics/` are independent topics.
"""
