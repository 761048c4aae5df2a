"""A teacher's tools behind the command `course`: hand the lessons out, and mark the notebooks that come back."""
