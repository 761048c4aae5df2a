"""Name the cause of a trouble, its evidence and the next runbook. `diagnose` looks, and `judge` decides."""

from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.diagnosis.findings import Diagnosis, Finding
from streamweave_lab.runbooks.diagnosis.gathering import diagnose
from streamweave_lab.runbooks.diagnosis.observations import Sight
from streamweave_lab.runbooks.diagnosis.ranking import judge

__all__ = ["Cause", "Diagnosis", "Finding", "Sight", "diagnose", "judge"]
