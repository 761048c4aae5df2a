"""Find the time zone that a user has given as `zone=`, by its name or its offset, with a hint if it is misspelt."""

from __future__ import annotations

import re
from datetime import UTC, timedelta, timezone, tzinfo
from difflib import get_close_matches
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

from streamweave_lab.helpers.installation import install_command
from streamweave_lab.helpers.showing import show

_OFFSET = re.compile(r"([+-])([01][0-9]|2[0-3])(?::?([0-5][0-9]))?")
"""An offset as in ISO 8601. "UTC+1" is refused, because POSIX and PostgreSQL mean the opposite direction by it."""


def find_zone(zone: object) -> tzinfo:
    """Return the zone for a name in any case, "Z", an offset such as "+01:00", a ZoneInfo or a `timezone`.

    Raises: ValueError if it is unknown.
    """
    if isinstance(zone, timezone):
        return zone
    name = getattr(zone, "key", zone)  # the key of a ZoneInfo is its name
    if not isinstance(name, str):
        raise ValueError(f'zone must be the name of a time zone, such as "Europe/Berlin", not {show(zone, 80)}')
    if name.upper() in ("UTC", "Z"):
        return UTC
    if offset := _OFFSET.fullmatch(name):
        sign, hours, minutes = offset.groups(default="0")
        return timezone(timedelta(hours=int(sign + hours), minutes=int(sign + minutes)))
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):  # the name may only be in the wrong case
        zone_by_lower_name = {each.lower(): each for each in sorted(available_timezones())}
    if name.lower() not in zone_by_lower_name:
        raise ValueError(f"the time zone {show(name, 80)} is unknown; {_remedy(name, zone_by_lower_name)}")
    return ZoneInfo(zone_by_lower_name[name.lower()])


def zone_name(zone: object) -> str:
    """Return the proper name of whatever `find_zone` takes, such as "UTC" or "+01:00". Raises: as `find_zone`."""
    found = find_zone(zone)
    if isinstance(found, ZoneInfo):
        return found.key
    offset = found.utcoffset(None)
    if not offset:
        return "UTC"
    name = str(timezone(offset)).removeprefix("UTC")  # "UTC+01:00" becomes "+01:00"
    if not _OFFSET.fullmatch(name):
        raise ValueError(f"the offset of a time zone must be whole minutes, not {name}")
    return name


def _remedy(name: str, zone_by_lower_name: dict[str, str]) -> str:
    if not zone_by_lower_name:
        return f"this machine has no time zones, so run: {install_command('tzdata')}"
    # The user may have written the whole name, or only the city.
    zone_by_spelling = {
        spelling: zone for lower, zone in zone_by_lower_name.items() for spelling in (lower, lower.rpartition("/")[2])
    }
    close = get_close_matches(name.lower(), zone_by_spelling, n=1, cutoff=0.8)
    return f'did you mean "{zone_by_spelling[close[0]]}"?' if close else 'use a name such as "Europe/Berlin"'
