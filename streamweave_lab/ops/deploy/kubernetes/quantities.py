"""Check amounts of CPU, memory and disk as Kubernetes reads them, and propose what was probably meant.

Kubernetes reads `512m` of memory as half a byte, and refuses `512K`, `512MB` and `1g`.
The command `deploy kubernetes` checks its options --cpu, --memory and --volume here, before it writes manifests.
"""

from __future__ import annotations

import re

_MIB = 1024 * 1024
LEAST_MEMORY = 32 * _MIB
"""Bytes. With less, Python cannot even start with this package."""
LEAST_VOLUME = _MIB
"""Bytes."""

_MANY_CPUS = 64
"""From this number on, thousandths are probably meant."""
_NUMBER_AND_UNIT = re.compile(r"\s*(\d+(?:[.,]\d+)?)\s*([A-Za-z%]*)\s*")
"""Matches what people write, also where Kubernetes would refuse it, such as "1,5 GB"."""
_VALID_SIZE = re.compile(r"(\d+(?:\.\d+)?)([kMGTPE]|[KMGTPE]i|e\d+|m)?")
_VALID_CPU = re.compile(r"\d+(\.\d{1,3})?|\d+m")
_SIZE_PREFIXES = "KMGTPE"
"""Kilo, mega, giga and so on, in the order of their powers."""
_THOUSANDTHS = {"m": 1, "M": 1, "mi": 1, "%": 10}
"""Units that people write for parts of a CPU, in thousandths."""


def cpu_problem(text: str) -> str | None:
    """Return why `text` is not a number of CPUs; None if it is."""
    amount = _NUMBER_AND_UNIT.fullmatch(text)
    if amount is None or _is_zero(amount[1]):
        return _not_a_quantity("cpu", text)
    if _VALID_CPU.fullmatch(text):
        return None
    meant = amount[1].replace(",", ".")
    unit = amount[2]
    if unit in _THOUSANDTHS or not _VALID_CPU.fullmatch(meant):
        thousandths = round(float(meant) * _THOUSANDTHS.get(unit, 1000))  # any other unit is taken for whole CPUs
        meant = f"{max(1, thousandths)}m"
    return f"cpu {text!r}: must be a number of CPUs, or of thousandths of a CPU with m; write {meant}"


def cpu_note(text: str | None) -> str | None:
    """Return a note if so many CPUs are requested that thousandths may be meant."""
    if text is None or not text.isdecimal() or int(text) < _MANY_CPUS:
        return None
    return f"the pod waits for a machine with {text} free CPUs; if you mean thousandths, write --cpu {text}m"


def size_problem(what: str, text: str, least: int) -> str | None:
    """Return why `text` is not a size of at least `least` bytes; None if it is. `what` names the option."""
    if _is_zero(text):
        return _not_a_quantity(what, text)
    if valid := _VALID_SIZE.fullmatch(text):
        size = float(valid[1]) * _bytes_per_unit(valid[2] or "")
        if size >= least:
            return None
        problem = f"{what} {text!r}: is only {_format_bytes(size)}, but must be at least {_format_bytes(least)}"
        return f"{problem}; write {_suggested_size(text)}"
    amount = _NUMBER_AND_UNIT.fullmatch(text)
    if amount is None:
        return _not_a_quantity(what, text)
    prefix = amount[2][:1].upper()
    if not prefix or prefix not in _SIZE_PREFIXES:
        return _not_a_quantity(what, text)
    number = amount[1].replace(",", ".")
    unit = f"{prefix}i"  # for "512MB", suggest "512Mi"
    if float(number) * _bytes_per_unit(unit) < least:
        return f"{what} {text!r}: is {number}{unit} in Kubernetes, which is too little; write {_suggested_size(text)}"
    return f"{what} {text!r}: Kubernetes cannot read this; write {number}{unit}"


def _is_zero(text: str) -> bool:
    """Return whether the text has no digit other than 0."""
    return not re.search(r"[1-9]", text)


def _not_a_quantity(what: str, text: str) -> str:
    return f"{what} {text!r}: must be a Kubernetes quantity above 0, such as 500m, 2, 512Mi or 1Gi"


def _bytes_per_unit(unit: str) -> float:
    if unit == "m":
        return 0.001
    if unit.startswith("e"):  # an exponent, as in 12e6
        return float(f"1{unit}")
    base = 1024 if unit.endswith("i") else 1000
    return float(base ** (_SIZE_PREFIXES.index(unit[0].upper()) + 1)) if unit else 1.0


def _format_bytes(size: float) -> str:
    return f"{size / _MIB:g} MiB" if size >= _MIB else f"{size:,.10g} bytes"


def _suggested_size(text: str) -> str:
    """Return the same number in MiB, which is probably meant, or 512Mi if that is not a sensible size."""
    number = re.match(r"\s*(\d+)", text)
    if number and 32 <= int(number[1]) < 1024 * 1024:  # from 32 MiB to 1 TiB
        return f"{number[1]}Mi"
    return "512Mi"
