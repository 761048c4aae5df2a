"""What a snapshot notes about its node, such as its arguments and its code, and how a resume checks these marks.

Read `made_with.py` first: it refuses a resume whose node has other arguments.
"""
