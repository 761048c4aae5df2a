"""A teacher's tools behind the command `course`.

Begin with `handout.py`, which writes the lessons for students. `marking.py` makes the table of their solutions: it
reads their notebooks with `hand_ins.py`, and runs each with `sitting.py`. `site.py` builds the site for browsers,
and `site_folder.py` puts it in place.
"""
