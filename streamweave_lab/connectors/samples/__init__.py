"""Sources with data to learn from: New York's flights and weather in 2013, and the load of this machine.

Read `recorded.py` first: it is the base of the two sources that replay data.
"""
