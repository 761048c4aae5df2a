"""The part of the engine that runs nodes on columns."""
