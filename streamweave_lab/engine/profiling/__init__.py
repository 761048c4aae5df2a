"""Find the lines of the user's code in which a node spends its time, for `run.profile()`.

`sampler.py` measures how the time is divided, without slowing the code. Python takes a sample only at a call or at the
end of a loop, so that the time of `x in a_list` goes to some later line. `tracer.py` then follows the code for a
moment, to give that time back. `waits.py` finds where async functions wait. `stacks.py` and `sources.py` tell the
user's code from that of libraries.

No library fits. pyinstrument times functions, not lines. line_profiler's own cost puts the wrong line first in short
functions. py-spy needs the right to trace processes, and sees neither awaits nor which node is at work.

Read `session.py` first.
"""
