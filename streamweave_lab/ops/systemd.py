"""Notify systemd that a run is starting, ready, reloading, ending or still alive, by the protocol of sd_notify(3).

Each message is a datagram of assignments such as "READY=1", sent to the socket that NOTIFY_SOCKET names. The command
`run` uses `starting()` while it loads the graph, and `notifying(run)` while the run lives. A Notifier then follows
the run's events and polls its Status, the document that describes the whole run.

A run can end by a *drain*, which finishes all items in flight, or a *suspend*, which saves them. Either may take long.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from math import inf, isinf
from pathlib import Path
from weakref import WeakKeyDictionary

from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.helpers.showing import how_many, instant, printable_line, some_of
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.incidents.texts import headline_of
from streamweave_lab.status.losses import losses_text
from streamweave_lab.status.shards.parts import stands_by

# The environment variables that systemd sets.
SOCKET = "NOTIFY_SOCKET"
WATCHDOG_USEC = "WATCHDOG_USEC"
WATCHDOG_PID = "WATCHDOG_PID"
RELOAD_ANSWER = "RELOAD_ANSWER_FILE"
"""Our own units set this to the file from which their ExecReload= takes its exit code."""

# --- While a run starts ---

FIRST_EXTEND_SECONDS = 1.0
"""Seconds until the first request for more time."""
EXTEND_EVERY_SECONDS = 5.0
"""Seconds between two such requests."""
START_USEC = 60_000_000
"""How long systemd then waits for the next message. This is long, because code outside Python may block the thread."""
MAX_START_SECONDS = 3600.0
"""Seconds after which no more time is asked for: something hangs, and TimeoutStartSec= applies."""


@contextmanager
def starting(environ: Mapping[str, str] = os.environ) -> Iterator[None]:
    """Ask systemd for more time while this block runs, for up to an hour.

    Importing a graph and restoring its state block the event loop, so a thread does this. Otherwise systemd would end
    each start after TimeoutStartSec=, however far it has come.

    Does nothing without NOTIFY_SOCKET. Raises: ConfigError if NOTIFY_SOCKET is not what systemd would set.
    """
    address = environ.get(SOCKET)
    if not address:
        yield
        return
    has_started = threading.Event()
    notify_socket = NotifySocket(address)
    threading.Thread(
        target=_keep_extending_start, args=(notify_socket, has_started), name="long start", daemon=True
    ).start()
    try:
        yield
    finally:
        has_started.set()


def _keep_extending_start(notify_socket: NotifySocket, has_started: threading.Event) -> None:
    began = SYSTEM_CLOCK.now()
    wait = FIRST_EXTEND_SECONDS
    while not has_started.wait(wait) and SYSTEM_CLOCK.now() - began < MAX_START_SECONDS:
        seconds = SYSTEM_CLOCK.now() - began
        notify_socket.send(f"EXTEND_TIMEOUT_USEC={START_USEC}", f"STATUS=starting for {seconds:.0f} s")
        wait = EXTEND_EVERY_SECONDS
    notify_socket.close()


# --- While a run lives ---

CHECK_SECONDS = 5.0
"""Seconds between two polls of the run's Status, for STATUS= and, while a drain takes long, EXTEND_TIMEOUT_USEC=."""
EXTEND_USEC = 15_000_000
"""How long systemd waits for the next message: three times CHECK_SECONDS. This never shortens the unit's timeouts."""
_TRANSITION_STATES = frozenset({"starting", "draining", "suspending"})
_ENDING_EVENTS = frozenset({"run.draining", "run.suspending"})
_RELOADED_EVENTS = frozenset({"config.applied", "config.unchanged", "config.rolled_back"})
_REFUSED_EVENTS = frozenset({"config.rejected", "config.not_applied"})


@contextmanager
def notifying(run: BaseRun, environ: Mapping[str, str] = os.environ) -> Iterator[None]:
    """Report `run` to systemd from the running loop; for Type=notify-reload or notify.

    - READY=1 when the run is ready, when it is taken over in a pause, or when this process waits as a standby.
      Also if it runs but is still not ready after 5 s, because `systemctl` would wait as long as a server is away.
    - RELOADING=1 and READY=1 around each reload. If it was refused, STATUS= says why.
    - EXTEND_TIMEOUT_USEC= every 5 s during a start, a drain or a reload.
    - WATCHDOG=1 at half of WATCHDOG_USEC, from the run's loop, so that it stops while the loop is blocked.
    - STOPPING=1 at the end of this block, not at the end of the run: the process may continue after a drain.

    Does nothing without NOTIFY_SOCKET, and in a Jupyter kernel, which is not systemd's service.
    Raises: ConfigError if NOTIFY_SOCKET or WATCHDOG_USEC is not what systemd would set.
    """
    address = environ.get(SOCKET)
    if not address or in_kernel():
        yield
        return
    watchdog = watchdog_seconds(environ)
    with ExitStack() as start:
        start.enter_context(starting(environ))  # the run's first callbacks may restore a large state
        notifier = Notifier(run, NotifySocket(address), watchdog, on_ready=start.close)
        _NOTIFIERS[run] = notifier
        try:
            yield
        finally:
            del _NOTIFIERS[run]
            notifier.close()


class Notifier:
    """Reports one run to systemd. `notifying` makes it, on the run's loop."""

    def __init__(
        self,
        run: BaseRun,
        notify_socket: NotifySocket,
        watchdog: float | None,
        on_ready: Callable[[], None] = lambda: None,
    ) -> None:
        """Begin to report. `watchdog` is systemd's limit in seconds, or None. `on_ready` is called once."""
        self._run = run
        self._socket = notify_socket
        self._on_ready = on_ready
        self._has_sent_ready = False
        """Whether the first READY=1 was sent."""
        self._running_since = inf
        self._reloads_under_way = 0
        """How many reloads are between `reload_begins` and `reload_ended`."""
        self._refusal = ""
        """Why the last reload was refused; "" if it was not."""
        self._refused_by_pause = False
        """Whether the reason was that the run is paused. Then it no longer holds once the run resumes."""
        self._timers: dict[Callable[[], None], asyncio.TimerHandle] = {}
        """The next timer of each repeated method."""
        loop = asyncio.get_running_loop()

        def on_event_in_other_thread(event: EventStatus) -> None:
            # This is called on the run's loop, before the Status shows the event. So let that loop finish its
            # present callback first, and only then pass the event to our loop.
            if run.loop is not None:
                run.loop.call_soon_threadsafe(soon_on, loop, self._on_event, event)

        # A run on workers has its own loop, in another thread.
        self._stop_observing = run.observe(self._on_event if run.loop is loop else on_event_in_other_thread)
        if watchdog is not None:
            self._repeat(watchdog / 2, partial(self._socket.send, "WATCHDOG=1"))
        # Not at once: after READY=1 a signal may come, and the caller may install its handlers only now.
        self._timers[self._report] = loop.call_later(0, self._repeat, CHECK_SECONDS, self._report)

    def reload_begins(self) -> None:
        """Report that the configuration is about to be read again."""
        self._reloads_under_way += 1
        self._send_reloading()

    def reload_ended(self, refused: str = "") -> None:
        """Report that the reload has ended; `refused` says why it was refused, if it was."""
        self._reloads_under_way -= 1
        self._refusal = refused
        self._send_ready_again()
        with contextlib.suppress(KeyError, OSError):  # then nobody waits, or systemd's timeout ends the wait
            Path(os.environ[RELOAD_ANSWER]).write_text("1" if refused else "0", encoding="ascii")

    def close(self) -> None:
        """Report that the process is about to end."""
        self._stop_observing()
        for timer in self._timers.values():
            timer.cancel()
        if not self._has_sent_ready and self._run.status().state != "failed":
            self._socket.send("READY=1")  # the run was too quick for `_report`; without it, systemd sees a failed start
        self._socket.send("STOPPING=1", f"EXTEND_TIMEOUT_USEC={EXTEND_USEC}", self._status_line())
        self._socket.close()

    def _repeat(self, seconds: float, action: Callable[[], None]) -> None:
        """Call `action` now, and then every `seconds` until `close`."""
        action()
        self._timers[action] = asyncio.get_running_loop().call_later(seconds, self._repeat, seconds, action)

    def _report(self) -> None:
        """Send the run's status line. Add READY=1 when it has become ready, and ask for time while it needs some."""
        status = self._run.status()
        assignments = [status_line(summary(status, self._refusal))]
        if status.state == "running":
            self._running_since = min(self._running_since, SYSTEM_CLOCK.now())
        runs_unready = status.state == "running" and SYSTEM_CLOCK.now() - self._running_since >= CHECK_SECONDS
        has_started = status.ready or runs_unready or status.state == "paused" or stands_by(status)
        if has_started and not self._has_sent_ready:
            self._has_sent_ready = True
            self._on_ready()
            assignments.insert(0, "READY=1")
        if status.state in _TRANSITION_STATES or self._reloads_under_way:  # a reload may wait to verify its effect
            assignments.append(f"EXTEND_TIMEOUT_USEC={EXTEND_USEC}")
        self._socket.send(*assignments)

    def _on_event(self, event: EventStatus) -> None:
        """React to an event of the run. This is called on the notifier's loop."""
        if event.event in _RELOADED_EVENTS or event.event in _REFUSED_EVENTS:
            self._refusal = event.message if event.event in _REFUSED_EVENTS else ""
            self._refused_by_pause = event.event == "config.not_applied"
            if not self._reloads_under_way:  # a watched file, a button or a request caused it, not a signal
                self._send_reloading()
                self._send_ready_again()
        elif event.event == "run.resumed" and self._refused_by_pause:
            self._refusal = ""
            self._refused_by_pause = False
            self._socket.send(self._status_line())
        elif event.event in _ENDING_EVENTS or not self._has_sent_ready:  # do not wait for the next poll
            asyncio.get_running_loop().call_soon(self._report_if_open)

    def _report_if_open(self) -> None:
        """Call `_report`, unless the `notifying` block has ended meanwhile."""
        if _NOTIFIERS.get(self._run) is self:
            self._report()

    def _send_reloading(self) -> None:
        if self._has_sent_ready:  # before that, the READY=1 that follows would be wrong
            self._socket.send("RELOADING=1", f"MONOTONIC_USEC={int(SYSTEM_CLOCK.now() * 1e6)}", "STATUS=reloading")

    def _send_ready_again(self) -> None:
        if self._has_sent_ready:
            self._socket.send("READY=1", self._status_line())

    def _status_line(self) -> str:
        return status_line(summary(self._run.status(), self._refusal))


_NOTIFIERS: WeakKeyDictionary[BaseRun, Notifier] = WeakKeyDictionary()


def notifier_of(run: BaseRun) -> Notifier | None:
    """Return the notifier of `run` inside a `notifying(run)` block; None outside."""
    return _NOTIFIERS.get(run)


# --- What `systemctl status` shows ---


def summary(status: Status, refused: str = "") -> str:
    """Return the state of a run as one sentence, without its data. `refused` says why the last reload was refused."""
    if stands_by(status):
        return "; ".join(status.reasons)
    parts = [_describe_state(status), *_describe_progress(status)]
    if status.state == "running" and not status.ready:
        parts.append(f"not ready: {'; '.join(status.reasons)}")
    if status.state == "running" and (alarming := [each for each in incidents_of(status) if each.is_alarming]):
        parts.insert(1, f"trouble: {some_of([*map(headline_of, alarming)], most=3)}")
    if refused:
        parts.append(f"reload refused: {refused}")
    return "; ".join(parts)


def _describe_state(status: Status) -> str:
    drain = status.drain
    if status.state == "failed":
        # Without the error, whose text may quote an item.
        node = next((node.name for node in status.nodes if node.state == "failed"), None)
        return f"failed in {node}; see the log" if node else "failed; see the log"
    if status.state == "draining" and drain is not None:
        return f"draining for {drain.seconds:.0f} s, now {drain.phase}"
    if status.state == "stopped" and drain is not None:
        return f"drained, {losses_text(status.own_losses, '0 items dropped')}"
    return status.state


def _describe_progress(status: Status) -> Iterable[str]:
    """Yield how many items the sources have read, how many are in flight, and how far the run has come."""
    received = sum(node.position or 0 for node in status.nodes if node.role == "source")
    yield f"{how_many(received, 'item')} in"
    waiting = sum(edge.queued for edge in status.edges) + sum(node.held for node in status.nodes)
    if waiting and status.state not in ("stopped", "failed"):
        yield f"{waiting:,} waiting or held"
    if status.frontier is not None and not isinf(status.frontier):  # the time up to which input is complete
        yield f"event time up to {instant(status.frontier)}"
    if status.config is not None:
        yield f"configuration version {status.config.version}"


_MAX_STATUS_BYTES = 500
"""The limit for a status line. systemd ignores a message of more than 4096 bytes completely."""


def status_line(sentence: str) -> str:
    """Return the assignment STATUS= for a sentence, on one line and short enough for systemd."""
    line = " ".join(printable_line(sentence).split()).encode()
    if len(line) > _MAX_STATUS_BYTES:
        ellipsis = "…".encode()
        line = line[: _MAX_STATUS_BYTES - len(ellipsis)] + ellipsis
    return "STATUS=" + line.decode("utf-8", "ignore")  # the cut may have split a character


# --- The protocol of sd_notify(3) ---

_CLOSE_SECONDS = 1.0
"""Seconds to send what is left at the end."""


class NotifySocket:
    """Sends assignments such as "READY=1" to the service manager. Never blocks; ignores a manager that is gone."""

    def __init__(self, address: str) -> None:
        if not hasattr(socket, "AF_UNIX"):
            raise ConfigError(f"environment {SOCKET}", ("it is for systemd, which Windows does not have; unset it",))
        if address[:1] not in ("/", "@") or len(address) < 2:
            remedy = "systemd sets an absolute path, or @ and the name of an abstract socket; unset it"
            raise ConfigError(f"environment {SOCKET}", (f"{address!r} is not a socket: {remedy}",))
        # The name of an abstract socket of Linux begins with a zero byte, which systemd writes as @.
        self._address = "\0" + address[1:] if address[0] == "@" else address
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.setblocking(False)
        self._unsent: deque[bytes] = deque(maxlen=100)
        self._sending = threading.Lock()  # on workers, the end of a reload is reported by another thread

    def send(self, *assignments: str) -> None:
        """Send assignments in one message. If the manager has no room now, keep it for later, except WATCHDOG=1."""
        message = "\n".join(assignments).encode("utf-8", "replace")
        is_watchdog = message == b"WATCHDOG=1"
        if not is_watchdog:
            self._unsent.append(message)
        self._send_unsent()
        if is_watchdog and not self._unsent:
            self._try_to_send(message)

    def close(self) -> None:
        """Send what is left, within a second."""
        with self._socket:
            self._socket.settimeout(_CLOSE_SECONDS)
            self._send_unsent()

    def _send_unsent(self) -> None:
        with self._sending:
            while self._unsent and self._try_to_send(self._unsent[0]):
                self._unsent.popleft()

    def _try_to_send(self, message: bytes) -> bool:
        """Return False if the manager has no room now."""
        try:
            self._socket.sendto(message, self._address)
        except (BlockingIOError, TimeoutError):
            return False
        except OSError:
            pass  # the manager is gone, which must not end the run
        return True


def watchdog_seconds(environ: Mapping[str, str]) -> float | None:
    """Return within how many seconds systemd expects WATCHDOG=1 from this process; None if it does not.

    Raises: ConfigError if WATCHDOG_USEC is not a number above 0.
    """
    if environ.get(WATCHDOG_PID, str(os.getpid())) != str(os.getpid()):
        return None
    text = environ.get(WATCHDOG_USEC)
    if text is None:
        return None
    with contextlib.suppress(ValueError):
        microseconds = int(text)
        if microseconds > 0:
            return microseconds / 1e6
    problem = f"{text!r} is not a number of microseconds above 0; unset it"
    raise ConfigError(f"environment {WATCHDOG_USEC}", (problem,))
