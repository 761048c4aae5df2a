"""A snapshot records its node's arguments and code as *marks*. A resume compares them with the present node.

Read `made_with.py` first: it refuses a resume whose node has other arguments.
"""
