"""Latency, memory and slow nodes on one event loop. Read `latency.py` first."""
