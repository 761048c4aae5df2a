"""Choose the newest item of a key, for `Latest`, `TopK(unique=)` and keyed tables. Begin at `rule.py`."""
