"""The cost of the console and of charts, in a real kernel and browser. Read `kernel.py` first."""
