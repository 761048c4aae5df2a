"""Let signals control a run in a terminal or service. In a Jupyter kernel they belong to Jupyter.

- SIGINT and SIGTERM drain the run: it finishes the items that it has, closes its windows, and ends.
- With `--on-term suspend`, SIGTERM suspends it instead: it saves its state in a checkpoint, and ends.
- A second signal stops it at once. But two SIGTERMs within half a second count as one: `timeout` sends two.
- SIGHUP reloads its configuration, and reopens the files that it writes.

The signal handler only schedules the action on the run's event loop. Actions use `run.ask(verb)`, which makes a request
without waiting for it. If user code keeps the run from ending in time, `last_resort.py` ends the command.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Literal

from streamweave_lab.cli.service.early_signals import DUPLICATE_SIGNAL_SECONDS, EARLY
from streamweave_lab.cli.service.last_resort import LastResort
from streamweave_lab.config.model import files_of
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.reports import Reloaded
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.helpers.actor import acting, signal_actor
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.ops.logs.journal import for_journal
from streamweave_lab.ops.systemd import notifier_of
from streamweave_lab.status.shards.parts import stands_by

Say = Callable[[str], None]
"""Prints a sentence for the user."""
OnTerm = Literal["drain", "suspend"]
Action = Callable[[signal.Signals, float], None]
"""Carries out a signal, given the time at which it came."""


ENDING = [signal.SIGINT, signal.SIGTERM]
"""The signals that end the run."""
_EXPLAIN_DELAY_SECONDS = 1.5
"""If a signal has had no effect after this time, the user gets the reason."""
RELOAD_WAIT_SECONDS = 10.0
"""How long systemd waits for a valid configuration to reach all nodes. An invalid one is refused at once."""


@contextlib.contextmanager
def handle_signals(
    run: BaseRun, drain_timeout: float, say: Say, verify: float = 0.0, on_term: OnTerm = "drain"
) -> Iterator[None]:
    """Let signals control `run` inside this block, and call `say` with a sentence about each.

    After a reload the run is watched for `verify` seconds, and the change is undone if the run does worse.

    Enter it on the run's event loop. `on_term="suspend"` needs a run with a store. Events name the signal as the actor,
    such as "signal SIGTERM". In a Jupyter kernel, and outside the main thread, this does nothing.
    """
    if in_kernel() or threading.current_thread() is not threading.main_thread():
        yield
        return
    actions: dict[int, Action] = dict.fromkeys(ENDING, _EndOnSignal(run, drain_timeout, say, on_term))
    if hasattr(signal, "SIGHUP"):
        actions[signal.SIGHUP] = lambda *_: _reload(run, say, verify)
    loop = asyncio.get_running_loop()
    last_resort = LastResort(run, drain_timeout, say)

    def on_signal(number: int, _: object) -> None:
        # loop.add_signal_handler would not say when a signal came, or that it came at all while the loop is blocked.
        received = signal.Signals(number)
        if received in ENDING:
            if run._recording is not None:  # the run keeps a record in its store, for later reports
                run._recording.note_signal(received.name)
            last_resort.note_signal(received)
        loop.call_soon_threadsafe(actions[number], received, SYSTEM_CLOCK.now())
        timer = threading.Timer(_EXPLAIN_DELAY_SECONDS, _explain_delay, (run, received, say))
        timer.daemon = True
        timer.start()

    with contextlib.ExitStack() as undo:
        undo.enter_context(last_resort.watching())
        for number in actions:
            previous = signal.signal(number, on_signal)  # None if it was not installed from Python
            undo.callback(signal.signal, number, previous or signal.SIG_DFL)
        for early in EARLY.hand_over():  # the signals that came before the run existed
            last_resort.note_signal(early)
            loop.call_soon(actions[early], early, SYSTEM_CLOCK.now())
        yield


def _explain_delay(run: BaseRun, number: signal.Signals, say: Say) -> None:
    """Say why a signal has no effect yet, if the event loop is blocked."""
    loop = run.status().loop
    if loop.stalled_seconds:
        place = f" at {loop.blocked_in}" if loop.blocked_in else ""
        say(f"{number.name} must wait: the event loop is blocked by {loop.blocked_by or 'something'}{place}")


class _EndOnSignal:
    """Drains or suspends the run at the first signal, and stops it at the next."""

    def __init__(self, run: BaseRun, drain_timeout: float, say: Say, on_term: OnTerm) -> None:
        self._run = run
        self._drain_timeout = drain_timeout
        self._say = say
        self._on_term = on_term
        self._received = 0
        """How many signals have come, without duplicates."""
        self._duplicate_until = 0.0
        """Until this time another SIGTERM counts as the first one."""

    def __call__(self, number: signal.Signals, arrived_at: float) -> None:
        if self._run.settled:  # it has ended
            return
        if number is signal.SIGTERM and arrived_at < self._duplicate_until:
            return
        if number is signal.SIGTERM and self._received == 0:
            self._duplicate_until = arrived_at + DUPLICATE_SIGNAL_SECONDS
        self._received += 1
        # `acting` names the signal in the run's events. An IllegalMoveError means that the run has ended meanwhile.
        with acting(signal_actor(number)), contextlib.suppress(IllegalMoveError):
            if stands_by(self._run.status()) and self._received == 1:
                # Either ends a standby at once. It may be taking over just now, and a stop would then drop items.
                self._run.ask("suspend" if self._should_suspend(number) else "drain", timeout=self._drain_timeout)
            elif self._received == 1 and self._run.status().state == "suspending":
                self._say(f"already suspending, at most {self._drain_timeout:g} s more; signal again to stop now")
                asyncio.get_running_loop().call_later(self._drain_timeout, self._stop)
            elif self._received == 1 and self._should_suspend(number):
                self._say(f"suspending, at most {self._drain_timeout:g} s; signal again to stop now")
                self._suspend()
            elif self._received == 1:
                self._say(f"draining, at most {self._drain_timeout:g} s; signal again to stop now")
                self._run.ask("drain", timeout=self._drain_timeout)
                if isinstance(self._run, LocalRun) and self._run.execution.draining is not None:
                    # A drain may be under way already, with a longer timeout. Shorten that to ours.
                    self._run.execution.draining.hurry(self._drain_timeout)
            else:
                self._stop()

    def _should_suspend(self, number: signal.Signals) -> bool:
        """Return whether this signal suspends the run. It does not if the run is already ending."""
        can_suspend = self._run.status().state in ("starting", "running", "paused")
        return can_suspend and self._on_term == "suspend" and number is signal.SIGTERM

    def _suspend(self) -> None:
        """Suspend the run. One that is still starting is not drained either: that would close its restored windows."""
        is_starting = self._run.status().state == "starting"
        if is_starting and isinstance(self._run, LocalRun):  # a run in this process, not on workers
            self._run.ask("stop")  # it has read nothing yet, so there is nothing new to save
            return
        if is_starting:  # the suspend waits for the workers, which may never come
            asyncio.get_running_loop().call_later(self._drain_timeout, self._stop)
        self._run.ask("suspend", timeout=self._drain_timeout)

    def _stop(self) -> None:
        if not self._run.settled:
            self._say("stopping")
            self._run.ask("stop")


def _reopen_files(run: LocalRun) -> None:
    """Reopen the files of sinks, because logrotate sends SIGHUP after it has moved them."""
    for node in run.graph:
        running_node = run[node.name]  # a run works on its own copy of each node
        reopen = getattr(running_node, "reopen", None)
        if callable(reopen):
            reopen()


def _reload(run: BaseRun, say: Say, verify: float) -> None:
    """Carry out SIGHUP: reopen output files, request a reload, and report its result to the user and systemd."""
    notifier = notifier_of(run)  # tells systemd about the reload; None without systemd
    if isinstance(run, LocalRun):
        _reopen_files(run)
    if notifier is not None:
        notifier.reload_begins()
    first_answer = threading.Lock()  # on workers, the run answers on another thread

    def tell_systemd(refused: str = "") -> None:
        if notifier is not None and first_answer.acquire(blocking=False):
            notifier.reload_ended(refused)

    # The change waits behind the items of a sink whose server is away.
    asyncio.get_running_loop().call_later(verify + RELOAD_WAIT_SECONDS, tell_systemd)

    def ended(sentence: str, refused: str = "") -> None:
        say(for_journal(sentence, "warning" if refused else "info"))
        tell_systemd(refused)

    if run.config is None or not files_of(run.config):  # not an error: logrotate sends SIGHUP to every service
        ended("there is no configuration file to reload; the files of sinks were reopened")
        return

    def answered(request: Future[Reloaded]) -> None:
        if request.cancelled():  # the event loop has ended
            return
        error = request.exception()
        if error is not None:
            ended(str(error), refused=str(error))
        elif refused := "; ".join(request.result().refused):
            ended(f"reload refused: {refused}", refused)
        else:
            report = request.result()
            changes = "; ".join(map(str, report.changes)) or "nothing changed"
            ended("; ".join([f"reloaded: {changes}", *report.notes]))

    try:
        with acting(signal_actor(signal.SIGHUP)):
            run.ask("reload", verify=verify).add_done_callback(answered)
    except IllegalMoveError as error:  # the run's state allows no reload
        ended(str(error), refused=str(error))
