"""The older name of `../diagnose/causes.py`."""

from streamweave_lab.runbooks.diagnose.causes import DELAYS, STANDSTILLS, STEPS, Cause

__all__ = ["DELAYS", "STANDSTILLS", "STEPS", "Cause"]
