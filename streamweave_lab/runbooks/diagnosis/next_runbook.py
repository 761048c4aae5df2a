"""The older name of `../diagnose/next_runbook.py`."""

from streamweave_lab.runbooks.diagnose.next_runbook import next_runbook

__all__ = ["next_runbook"]
