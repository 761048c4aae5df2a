"""What `Latest`, `TopK(unique=)` and keyed tables share: the choice of the newest item of a key. Begin at `rule.py`."""
