"""A plugin for `tests/lowest`. It makes the CliRunner of click 8.1 keep the two output streams apart, as 8.2 does."""

from functools import partialmethod
from inspect import signature

from click.testing import CliRunner, Result

if "mix_stderr" in signature(CliRunner).parameters:
    CliRunner.__init__ = partialmethod(CliRunner.__init__, mix_stderr=False)
    Result.output = property(lambda result: result.stdout + result.stderr)
