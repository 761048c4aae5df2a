"""Sliding windows whose aggregates merge: an item is in one slice of time, and a window is merged from slices."""
