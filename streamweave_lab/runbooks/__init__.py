"""The code behind the runbooks: notebooks in which the person on call diagnoses and repairs a deployed service.

An `Incident` is a notebook's access to that service. A `FireDrill` starts a throwaway service, on which the procedure
can be practised. `diagnose/` finds the cause of a trouble, and `faults/` causes the troubles of the drills. Read
`incident.py` first.

Users keep copies of the notebooks, so a module or name that any notebook has ever imported must stay.
"""

from streamweave_lab.runbooks.drill import FireDrill
from streamweave_lab.runbooks.incident import Incident

__all__ = ["FireDrill", "Incident"]
