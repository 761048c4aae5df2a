"""The record of a run: its figures, events and end, kept in its store so that they outlive the process."""
