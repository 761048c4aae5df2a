"""Connect graphs and runs to the packages above them: choose between one event loop and workers, and add services.

A graph can start itself, and a run can serve itself over HTTP. So `Graph` and the base class of runs import this
package, inside the methods that need it. All other imports go downwards, except those of `to_jupyter`.

Read `start.py` first.
"""
