"""ShiftedGrid: the starts of windows that have an offset, calculated without accumulating rounding errors.

With a length of 1/10 and an offset of 1/20, the points are 0.05, 0.15, 0.25 and so on; point 0 is the offset.
`Tumbling` and `Sliding` use this to find the window of an event time.
"""

from __future__ import annotations

from fractions import Fraction
from math import lcm


class ShiftedGrid:
    """The multiples of a length in seconds plus an offset, each as the nearest float."""

    def __init__(self, length: Fraction, offset: Fraction) -> None:
        self._length = float(length)
        self._offset = float(offset)
        # Both as whole numbers over one denominator, so that only the final division rounds.
        self._denominator = lcm(length.denominator, offset.denominator)
        self._length_numerator = int(length * self._denominator)
        self._offset_numerator = int(offset * self._denominator)

    def at(self, n: int) -> float:
        """Return point number `n`."""
        return (self._offset_numerator + n * self._length_numerator) / self._denominator

    def passed(self, instant: float) -> int:
        """Return the number of the last point that is not after `instant`."""
        n = int((instant - self._offset) // self._length)  # an estimate: rounding may make it one off
        if self.at(n + 1) <= instant:
            return n + 1
        return n if self.at(n) <= instant else n - 1
