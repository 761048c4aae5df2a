"""Tell users that the results of a run may be incomplete, because the run has failed or dropped items.

Someone who looks only at a chart, a table or a DataFrame would not see that. So these views get the run's `Trouble`
from `trouble_of`, and either show its `sentences()` or call `warn()`. A view may outlive its run. A Trouble therefore
refers to the run only weakly, and keeps a copy of the outcome once the run has ended.

`run` is a local, cluster or remote run. It is `settled` once it has ended and its outcome is final.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary, ref

from streamweave_lab.helpers.showing import printable
from streamweave_lab.status.ending import failure_text
from streamweave_lab.status.losses import Loss, advice_of, with_advice

ReadLosses = Callable[[Any], Sequence[Loss]]
"""Returns the losses of the run that it is given."""

_LIBRARY_PACKAGES = frozenset({"streamweave_lab", "duckdb", "pandas", "polars", "pyarrow"})
"""A warning skips the stack frames of these packages, so that it points at the user's own line."""

_FAILURE = ("", "failed")
"""Stands for the failure of the run among the (place, cause) pairs of losses."""


class Trouble:
    """The failure and the losses of one run. They are still known after the run was garbage-collected."""

    def __init__(self, run: Any, read_losses: ReadLosses) -> None:
        self._run = ref(run)
        self._name = run.name
        self._read_losses = read_losses
        self._outcome: tuple[str, Sequence[Loss]] | None = None
        """The failure text and the losses of the ended run; None while it runs."""
        self._warned_of: set[tuple[str, str]] = set()
        """The (place, cause) of each loss that the user was warned of, and `_FAILURE` for the failure."""
        if run.settled:
            self._read_outcome()
        else:
            run.on_end(self._read_outcome)

    def sentences(self) -> dict[str, str]:
        """Return a sentence under the key "failure" and one under "losses", where they apply. Thread-safe."""
        failure, losses = self._read_outcome()
        texts = {}
        if failure:
            texts["failure"] = printable(f"The run has failed: {failure}")
        if losses:
            texts["losses"] = printable(with_advice(losses))
        return texts

    def warn(self) -> None:
        """Show a warning at the user's line, unless one has already named the failure and each cause of a loss."""
        failure, losses = self._read_outcome()
        causes = {(loss.place, loss.cause) for loss in losses}
        if failure:
            causes.add(_FAILURE)
        if causes <= self._warned_of:
            return
        self._warned_of |= causes
        level = 1
        frame = sys._getframe()
        while frame.f_back and str(frame.f_globals.get("__name__")).partition(".")[0] in _LIBRARY_PACKAGES:
            level += 1
            frame = frame.f_back
        message = f"the results of run {self._name!r} may be incomplete. {'. '.join(self.sentences().values())}"
        with suppress(RuntimeWarning):  # where warnings are errors, the program still gets its table
            warnings.warn(message, RuntimeWarning, stacklevel=level)

    def _read_outcome(self) -> tuple[str, Sequence[Loss]]:
        """Return the text of the failure, or "", and the losses so far. Keep both if the run has ended."""
        if (run := self._run()) is None:
            return self._outcome or ("", ())
        if not run.settled:
            return "", self._read_losses(run)
        if self._outcome is None:
            failure = ""
            losses = self._read_losses(run)
            if run.failure is not None:
                failure = failure_text(run.status())
                # Losses without advice are items that were in flight. Every failure drops those, so do not list them.
                if not advice_of(losses):
                    losses = ()
            self._outcome = failure, losses
        _, losses = self._outcome
        # The run's own `run_to_end()` or `done()` may have warned of losses that have advice. Do not repeat that.
        if run._has_warned and advice_of(losses):
            self._warned_of |= {(loss.place, loss.cause) for loss in losses}
        return self._outcome


_TROUBLES: WeakKeyDictionary[Any, Trouble] = WeakKeyDictionary()


def trouble_of(run: Any, read_losses: ReadLosses = lambda run: run.status().losses) -> Trouble:
    """Return the Trouble of a run, the same one each time. `read_losses` must not keep the run alive."""
    if run not in _TROUBLES:
        _TROUBLES[run] = Trouble(run, read_losses)
    return _TROUBLES[run]
