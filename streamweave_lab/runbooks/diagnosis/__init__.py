"""The older name of `../diagnose/`, which users' copies of the notebooks import, as they do `causes.py`."""

from streamweave_lab.runbooks.diagnose import Cause, Diagnosis, Observations, diagnose, judge
from streamweave_lab.runbooks.diagnose import FoundCause as Finding
from streamweave_lab.runbooks.diagnose import Observations as Sight

__all__ = ["Cause", "Diagnosis", "Finding", "Observations", "Sight", "diagnose", "judge"]
