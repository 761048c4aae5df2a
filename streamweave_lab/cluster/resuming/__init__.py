"""The whole state of a graph in a store: find it, keep copies of it, and switch a run over to it."""
