"""Check the name of a time zone."""

from __future__ import annotations

from datetime import UTC
from difflib import get_close_matches
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

from streamweave_lab.installation import install_command
from streamweave_lab.showing import show


def zone_name(zone: object) -> str:
    """Return the name of a zone that is given by name or as a ZoneInfo. Raises: ValueError if it is unknown."""
    name = "UTC" if zone is UTC else getattr(zone, "key", zone)
    if not isinstance(name, str):
        raise ValueError(f'zone must be the name of a time zone, such as "Europe/Berlin", not {show(zone, 80)}')
    try:
        ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        raise ValueError(f"the time zone {show(name, 80)} is unknown; {_remedy(name)}") from None
    return name


def _remedy(name: str) -> str:
    known = {part.lower(): zone for zone in sorted(available_timezones()) for part in (zone, zone.rpartition("/")[2])}
    if not known:
        return f"this machine has no time zones, so run: {install_command('tzdata')}"
    close = get_close_matches(name.lower(), known, 1, 0.8)
    return f'did you mean "{known[close[0]]}"?' if close else 'use a name such as "Europe/Berlin"'
