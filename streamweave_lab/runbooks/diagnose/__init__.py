"""Find out what is wrong with a deployed service, for `streamweave-lab diagnose` and the runbook notebooks.

`diagnose` gathers facts from the service's address, checkpoint store and log into `Observations`. The pure function
`judge` then applies the rules in the other files, and returns a `Diagnosis`: the cause, its evidence and the next
runbook. Read `ranking.py` first.
"""

from streamweave_lab.runbooks.diagnose.causes import Cause
from streamweave_lab.runbooks.diagnose.findings import Diagnosis, FoundCause
from streamweave_lab.runbooks.diagnose.gathering import diagnose
from streamweave_lab.runbooks.diagnose.observations import Observations
from streamweave_lab.runbooks.diagnose.ranking import judge

__all__ = ["Cause", "Diagnosis", "FoundCause", "Observations", "diagnose", "judge"]
