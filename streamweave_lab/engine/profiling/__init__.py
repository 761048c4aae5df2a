"""Find the lines of the user's code in which a node spends its time.

`sampler` measures how the time is divided, without slowing the code. Python takes a sample only at a call or at the end
of a loop, so that the time of `x in a_list` goes to some later line. `tracer` then follows the code for a moment, to
give that time back. `waits` finds where async functions wait, and `session` puts the three together.

No library fits. pyinstrument times functions, not lines. line_profiler's own cost puts the wrong line first in short
functions. py-spy needs the right to trace processes, and sees neither awaits nor which node is at work.
"""
