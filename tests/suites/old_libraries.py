"""A plugin for `tests/lowest`. It gives old libraries two features that the tests use and the package does not."""

from functools import partialmethod
from inspect import signature

import psutil
from click.testing import CliRunner, Result

if "mix_stderr" in signature(CliRunner).parameters:  # click 8.2 always keeps the two output streams apart
    CliRunner.__init__ = partialmethod(CliRunner.__init__, mix_stderr=False)
    Result.output = property(lambda result: result.stdout + result.stderr)

if not hasattr(psutil.Process, "net_connections"):  # its name since psutil 6
    psutil.Process.net_connections = psutil.Process.connections
