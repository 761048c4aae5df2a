"""Find out what is wrong with a deployed service, for `streamweave-lab diagnose` and the runbook notebooks.

`diagnose` gathers facts from the service's address, checkpoint store and log into `Observations`. The pure function
`judge` then applies the rules in the other files, and returns a `Diagnosis`: the cause, its evidence and the next
runbook. Read `ranking.py` first.
"""

from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.diagnosis.findings import Diagnosis, FoundCause
from streamweave_lab.runbooks.diagnosis.gathering import diagnose
from streamweave_lab.runbooks.diagnosis.observations import Observations
from streamweave_lab.runbooks.diagnosis.ranking import judge

Sight = Observations
"""An older name, which copies of the notebooks may import."""

__all__ = ["Cause", "Diagnosis", "FoundCause", "Observations", "Sight", "diagnose", "judge"]
