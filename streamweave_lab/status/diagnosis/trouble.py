"""Why the results of a run may be incomplete, for those who look only at a chart, a table or a DataFrame."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary, ref

from streamweave_lab.showing import printable
from streamweave_lab.status.ending import failure_text
from streamweave_lab.status.losses import Loss, advice_of, with_advice

ReadLosses = Callable[[Any], Sequence[Loss]]

_READERS = frozenset({"streamweave_lab", "duckdb", "pandas", "polars", "pyarrow"})
"""The packages that stand between the user's line and a sink."""


class Trouble:
    """The failure and the losses of one run. They are still known after the run was released."""

    def __init__(self, run: Any, read_losses: ReadLosses) -> None:
        self._run, self._name, self._read_losses = ref(run), run.name, read_losses
        self._last: tuple[str, Sequence[Loss]] | None = None
        self._warned_of: set[tuple[str, str]] = set()
        if run.settled:
            self._read()
        else:
            run.on_end(self._read)

    def sentences(self) -> dict[str, str]:
        """Return the sentences "failure" and "losses"; each only if there is something to say. From any thread."""
        failure, losses = self._read()
        said = {"failure": failure and f"The run has failed: {failure}", "losses": losses and with_advice(losses)}
        return {kind: printable(str(text)) for kind, text in said.items() if text}

    def warn(self) -> None:
        """Show a warning at the user's line, unless one has already named the failure and each cause of a loss."""
        failure, losses = self._read()
        causes = {(loss.place, loss.cause) for loss in losses} | ({("", "failed")} if failure else set())
        if causes <= self._warned_of:
            return
        self._warned_of |= causes
        level, frame = 1, sys._getframe()
        while frame.f_back and str(frame.f_globals.get("__name__")).partition(".")[0] in _READERS:
            level, frame = level + 1, frame.f_back
        message = f"the results of run {self._name!r} may be incomplete. {'. '.join(self.sentences().values())}"
        with suppress(RuntimeWarning):  # where warnings are errors, the program still gets its table
            warnings.warn(message, RuntimeWarning, stacklevel=level)

    def _read(self) -> tuple[str, Sequence[Loss]]:
        if (run := self._run()) is None:
            return self._last or ("", ())
        if not run.settled:
            return "", self._read_losses(run)
        if self._last is None:
            failure, losses = "", self._read_losses(run)
            if run.failure is not None:  # every failure drops what is in flight, which is no news
                failure, losses = failure_text(run.status()), losses if advice_of(losses) else ()
            self._last = failure, losses
        if run._has_warned and advice_of(self._last[1]):
            self._warned_of |= {(loss.place, loss.cause) for loss in self._last[1]}
        return self._last


_TROUBLES: WeakKeyDictionary[Any, Trouble] = WeakKeyDictionary()


def trouble_of(run: Any, read_losses: ReadLosses = lambda run: run.status().losses) -> Trouble:
    """Return the Trouble of a run, the same one each time. `read_losses` must not hold the run."""
    if run not in _TROUBLES:
        _TROUBLES[run] = Trouble(run, read_losses)
    return _TROUBLES[run]
