"""The kernel's side of the console's panels: the drawer (the details of one node), the settings, advice and shards.

Read `drawer.py` first.
"""
