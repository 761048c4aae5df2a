"""Find, rehearse and restore the state that a run resumes from.

Read `resume.py` first.
"""
