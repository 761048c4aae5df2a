"""Find what has been edited since a state was saved, and what that means for a resume.

Read `changed_nodes.py` first.
"""
