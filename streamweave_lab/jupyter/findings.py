"""Where `status/findings.py` was."""

from streamweave_lab.status.findings import USUAL_TIMEOUT, drain_warning, findings, marks

__all__ = ["USUAL_TIMEOUT", "drain_warning", "findings", "marks"]
