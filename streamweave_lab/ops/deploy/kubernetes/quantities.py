"""Check amounts of CPU, memory and disk as Kubernetes reads them, and propose what was probably meant.

Kubernetes reads `512m` of memory as half a byte, and refuses `512K`, `512MB` and `1g`.
"""

from __future__ import annotations

import re

LEAST_MEMORY = 32 << 20
"""Bytes. With less, Python cannot even start with this package."""
LEAST_VOLUME = 1 << 20
"""Bytes."""

_MANY_CPUS = 64
"""From this number on, thousandths are probably meant."""
_AMOUNT = re.compile(r"\s*(\d+(?:[.,]\d+)?)\s*([A-Za-z%]*)\s*")
_VALID_SIZE = re.compile(r"(\d+(?:\.\d+)?)([kMGTPE]|[KMGTPE]i|e\d+|m)?")
_VALID_CPU = re.compile(r"\d+(\.\d{1,3})?|\d+m")
_POWERS = "KMGTPE"
_THOUSANDTHS = {"m": 1, "M": 1, "mi": 1, "%": 10}
"""Units that people write for parts of a CPU, in thousandths."""


def cpu_problem(given: str) -> str | None:
    """Return why `given` is not a number of CPUs; None if it is."""
    amount = _AMOUNT.fullmatch(given)
    if amount is None or not re.search(r"[1-9]", amount[1]):
        return _not_a_quantity("cpu", given)
    if _VALID_CPU.fullmatch(given):
        return None
    meant, unit = amount[1].replace(",", "."), amount[2]
    if unit in _THOUSANDTHS or not _VALID_CPU.fullmatch(meant):
        meant = f"{max(1, round(float(meant) * _THOUSANDTHS.get(unit, 1000)))}m"
    return f"cpu {given!r}: must be a number of CPUs, or of thousandths of a CPU with m; write {meant}"


def cpu_note(given: str | None) -> str | None:
    """Return a note if so many CPUs are requested that thousandths may be meant."""
    if given is None or not given.isdecimal() or int(given) < _MANY_CPUS:
        return None
    return f"the pod waits for a machine with {given} free CPUs; if you mean thousandths, write --cpu {given}m"


def size_problem(what: str, given: str, least: int) -> str | None:
    """Return why `given` is not a size of at least `least` bytes for Kubernetes; None if it is."""
    if not re.search(r"[1-9]", given):
        return _not_a_quantity(what, given)
    if valid := _VALID_SIZE.fullmatch(given):
        size = float(valid[1]) * _factor(valid[2] or "")
        if size >= least:
            return None
        return (
            f"{what} {given!r}: is only {_bytes(size)}, but must be at least {_bytes(least)}; write {_example(given)}"
        )
    amount = _AMOUNT.fullmatch(given)
    if amount is None or amount[2][:1].upper() not in tuple(_POWERS):
        return _not_a_quantity(what, given)
    number, unit = amount[1].replace(",", "."), f"{amount[2][0].upper()}i"
    if float(number) * _factor(unit) < least:
        return f"{what} {given!r}: is {number}{unit} in Kubernetes, which is too little; write {_example(given)}"
    return f"{what} {given!r}: Kubernetes cannot read this; write {number}{unit}"


def _not_a_quantity(what: str, given: str) -> str:
    return f"{what} {given!r}: must be a Kubernetes quantity above 0, such as 500m, 2, 512Mi or 1Gi"


def _factor(unit: str) -> float:
    if unit == "m":
        return 0.001
    if unit.startswith("e"):
        return float(f"1{unit}")
    base = 1024 if unit.endswith("i") else 1000
    return float(base ** (_POWERS.index(unit[0].upper()) + 1)) if unit else 1.0


def _bytes(size: float) -> str:
    return f"{size / (1 << 20):g} MiB" if size >= 1 << 20 else f"{size:,.10g} bytes"


def _example(given: str) -> str:
    """Return the same number in MiB, which is probably meant, or 512Mi if that is not a sensible size."""
    number = re.match(r"\s*(\d+)", given)
    return f"{number[1]}Mi" if number and 32 <= int(number[1]) < 1 << 20 else "512Mi"


__all__ = ["LEAST_MEMORY", "LEAST_VOLUME", "cpu_note", "cpu_problem", "size_problem"]
