"""`bash tests/run mutants PATH` plants small bugs in a copy of the project, and lists those that no test catches.

Read `__main__.py` first. The libraries for this job do not fit: mutmut, Cosmic Ray and pytest-gremlins never leave out
a call, such as a sync or a release. mutmut also skips properties, and wraps the functions that it edits.
"""
