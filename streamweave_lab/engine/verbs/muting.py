"""Check the arguments of the verbs `mute` and `unmute`, so that every kind of run refuses them in the same words."""

from __future__ import annotations

from streamweave_lab.helpers.actor import actor
from streamweave_lab.helpers.durations import Duration, as_seconds
from streamweave_lab.helpers.showing import show
from streamweave_lab.status.incidents.incident import IncidentStatus

LONGEST_MUTE_SECONDS = 366 * 86_400
LONGEST_REASON = 500


def id_of(verb: str, incident: IncidentStatus | str) -> str:
    """Return the id of an incident. Raises: TypeError for anything but an incident or an id."""
    if not isinstance(incident, IncidentStatus | str):
        raise TypeError(f"{verb} needs one of run.status().incidents, or its id, not {show(incident, 80)}")
    return incident if isinstance(incident, str) else incident.id


def checked_mute(duration: Duration | None, reason: str, normal: bool) -> tuple[float | None, str]:
    """Return the seconds of a mute, and its reason: by default that of `sw.acting`. Raises: ValueError, TypeError."""
    if not isinstance(reason, str) or not isinstance(normal, bool):
        raise TypeError(f"mute needs a text as reason and True or False as normal, not {show((reason, normal), 80)}")
    if len(reason) > LONGEST_REASON:
        raise ValueError(f"mute: the reason has {len(reason):,} characters; shorten it to {LONGEST_REASON}")
    if normal == (duration is not None):
        how = "but not both" if normal else "if this level is the new normal"
        raise ValueError(f'mute needs either a duration, such as "1h", or normal=True, {how}')
    seconds = None if duration is None else as_seconds("mute", "duration", duration)
    if seconds is not None and not 0 < seconds <= LONGEST_MUTE_SECONDS:
        raise ValueError(f"mute: duration must be more than 0 seconds and at most a year, not {show(duration, 80)}")
    return seconds, reason or actor().why[:LONGEST_REASON]
