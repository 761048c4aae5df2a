"""The parts of a random graph. Each adds nodes to a plan, and says which rows they must send. Begin with `whole.py`."""
