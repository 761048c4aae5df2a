"""Connect graphs and runs to the packages above them: choose between one event loop and workers, and add services.

A graph can start itself, a part can copy its nodes, and a run can serve itself over HTTP. So `Graph`, `Part` and the
base class of runs import this package, inside the methods that need it. All other imports go downwards, except those of
`views`.

Read `start.py` first.
"""
