"""Users keep copies of the runbooks, so what these have imported stays where it was."""

from pkgutil import resolve_name

import pytest


@pytest.mark.parametrize(
    ("older", "today"),
    [
        ("diagnosis:Cause", "diagnose:Cause"),
        ("diagnosis:Finding", "diagnose:FoundCause"),
        ("diagnosis:Sight", "diagnose:Observations"),
        ("diagnosis:diagnose", "diagnose:diagnose"),
        ("diagnosis.causes:DELAYS", "diagnose.causes:DELAYS"),
        ("diagnosis.causes:STANDSTILLS", "diagnose.causes:STANDSTILLS"),
        ("diagnosis.causes:STEPS", "diagnose.causes:STEPS"),
        ("diagnosis.next_runbook:next_runbook", "diagnose.next_runbook:next_runbook"),
        ("shards:Committing", "shards:KeepsCommitting"),
    ],
)
def test_an_older_name_leads_to_the_same_thing_as_todays(older, today):
    assert resolve_name(f"streamweave_lab.runbooks.{older}") is resolve_name(f"streamweave_lab.runbooks.{today}")
