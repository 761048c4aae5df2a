"""Reload the configuration of a run when its file, or the file of one of its secrets, changes.

A Watch has a thread of its own. After each notification from the file system, and at least once a second, it compares
the files with what the run last read. If they differ, it waits until they are completely written, and asks the run to
reload. A configuration that the run refuses is not offered again, unless it changes or becomes valid.

The thread calls the run with `run.ask(method_name)`, which runs the method on the run's loop and returns a Future.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from streamweave_lab.config.model import as_json, files_of
from streamweave_lab.errors import ConfigError, IllegalMoveError
from streamweave_lab.helpers.actor import acting
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.extras import needing
from streamweave_lab.ops.config.settled_files import (
    SETTLE_SECONDS,
    Contents,
    read_contents,
    same_texts,
    wait_until_complete,
)
from streamweave_lab.status.shards.parts import stands_by

if TYPE_CHECKING:
    from streamweave_lab.config.diff import Plan
    from streamweave_lab.engine.base_run import BaseRun
    from streamweave_lab.engine.reports import Reloaded


T = TypeVar("T")


def watch_config(run: BaseRun, *, verify: Duration = 5.0) -> Watch:
    """Start to watch the files of the run's configuration. This implements `run.watch_config`.

    After each reload the run is observed for `verify` seconds, and a change that harms it is rolled back.

    Raises: ConfigError if the configuration is not from a file; IllegalMoveError; MissingExtraError.
    """
    verify = seconds_if_duration("watch_config", "verify", verify)
    with needing("watching configuration files", "ops", "watchfiles"):
        import watchfiles  # noqa: F401 - to report at once that it is missing
    files = files_of(run.config) if run.config is not None else ()
    if not files:
        problem = "there is no file to watch; start it with a configuration from Config.load(path)"
        raise ConfigError(f"run {run.name!r}", (problem,))
    if run.loop is None:  # a run in virtual time has no loop
        raise IllegalMoveError(run.name, "watch its configuration", "virtual")
    return Watch(run, files, verify)


_CHECK_SECONDS = 1.0
"""Seconds between two checks without a notification: network drives and new folders send none."""
_DEBOUNCE_SECONDS = 0.1
"""Seconds without further notifications after which the files are read."""


class Watch:
    """Reloads a run when a file of its configuration changes, until it is closed or the run ends."""

    def __init__(self, run: BaseRun, files: tuple[Path, ...], verify: float) -> None:
        self._run = run
        self._verify_seconds = verify
        self.files = tuple(path.absolute() for path in files)
        """The watched files: the configuration, and its secrets."""
        self._last_read: Contents | None = None
        """Summaries of the files as the run last read them; None if these are not known yet."""
        self._was_refused = False
        """Whether the run has refused the last reload."""
        self._has_stood_by = False
        self._stopped = threading.Event()
        run.on_end(self._stopped.set)
        threading.Thread(target=self._watch, name=f"watch {files[0].name}", daemon=True).start()

    def __repr__(self) -> str:
        return f"<Watch of {', '.join(path.name for path in self.files)}: {'closed' if self.closed else 'watching'}>"

    @property
    def closed(self) -> bool:
        """Whether watching has ended."""
        return self._stopped.is_set()

    def close(self) -> None:
        """Stop watching at once. A reload that has begun is completed."""
        self._stopped.set()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # --- In the thread ---

    def _watch(self) -> None:
        self._reload_if_changed()  # the first call remembers what the files hold
        while not self._stopped.is_set():
            folders = [folder for folder in dict.fromkeys(path.parent for path in self.files) if folder.is_dir()]
            if not folders:  # nothing can be watched, so poll until a folder is back
                self._stopped.wait(_DEBOUNCE_SECONDS)
                self._reload_if_changed()
                continue
            try:
                for _ in self._notifications(folders):
                    self._reload_if_changed()
                    if not all(folder.is_dir() for folder in folders):
                        break  # begin again with the folders that are left
            except (OSError, RuntimeError):  # a folder was removed, or the system has no more watches
                self._stopped.wait(_CHECK_SECONDS)
                self._reload_if_changed()

    def _notifications(self, folders: list[Path]) -> Iterator[object]:
        """Yield whenever the system reports a change, and regularly without one.

        Folders are watched, not files: editors replace a file by a new one, and Kubernetes replaces the link `..data`
        in a mounted folder.
        """
        from watchfiles import watch

        return watch(
            *folders,
            watch_filter=None,
            recursive=False,
            stop_event=self._stopped,
            raise_interrupt=False,
            step=int(_DEBOUNCE_SECONDS * 1000),
            rust_timeout=int(_CHECK_SECONDS * 1000),
            yield_on_timeout=True,
            ignore_permission_denied=True,
        )

    def _reload_if_changed(self) -> None:
        with (
            acting(f"file {self.files[0].name}"),  # the run's events name this as the cause of the reload
            suppress(IllegalMoveError, CancelledError, RuntimeError),  # the run has ended
        ):
            if not self._has_change():
                return
            content = wait_until_complete(self.files, self._last_read, SYSTEM_CLOCK, self._stopped.wait)
            if content is None or not self._can_reload():  # None if watching has ended meanwhile
                return
            if not same_texts(self._last_read, content) or self._has_become_valid():
                self._last_read = content
                self._reload()

    def _has_change(self) -> bool:
        """Return whether there is a change to apply or to refuse."""
        if not self._can_reload():
            if stands_by(self._run.status()):  # another process reads the files meanwhile
                self._has_stood_by, self._last_read = True, None
            return False
        content = read_contents(self.files, self._last_read)
        if self._last_read is None and self._run_matches_files():  # the first look, and the run is up to date
            self._last_read = content
            return False
        if not same_texts(self._last_read, content):
            return True
        if not self._has_become_valid():
            return False
        was_stopped = self._stopped.wait(SETTLE_SECONDS)  # a file that has just appeared may not be complete yet
        return not was_stopped

    def _can_reload(self) -> bool:
        """Return whether the run can change its configuration now. A paused run cannot until it is resumed."""
        return not self._stopped.is_set() and self._run.status().state == "running"

    def _run_matches_files(self) -> bool:
        """Return whether the files are valid, and hold the configuration that the run has, or has rolled back."""
        plan = self._plan_reload()
        rollbacks = [version for version in self._run.history if version.restores and self._has_stood_by]
        undone = [(each.field, as_json(each.old)) for version in rollbacks for each in version.changes]
        return plan is not None and all((each.field, as_json(each.new)) in undone for each in plan.changes)

    def _has_become_valid(self) -> bool:
        """Return whether a refused configuration would be applied now, as when a missing secret file has appeared."""
        if not self._was_refused:
            return False
        plan = self._plan_reload()
        return plan is not None and bool(plan.changes) and not plan.refused

    def _plan_reload(self) -> Plan | None:
        """Return what a reload would change; None if the files are invalid, or if watching ends first."""
        try:
            return self._wait_for_answer(self._run.ask("plan"))
        except ConfigError:
            return None

    def _reload(self) -> None:
        report: Reloaded | None = self._wait_for_answer(self._run.ask("reload", verify=self._verify_seconds))
        self._was_refused = report is not None and not report.applied and not report.rolled_back
        config = self._run.config
        files = tuple(path.absolute() for path in files_of(config)) if config is not None else ()
        if files and files != self.files:
            self.files = files  # the new configuration names other files for its secrets
            self._last_read = None

    def _wait_for_answer(self, future: Future[T]) -> T | None:
        """Return the answer of the run; None if watching ends first, because a closed loop never answers."""
        while not self._stopped.is_set():
            with suppress(TimeoutError):
                return future.result(_CHECK_SECONDS)
        return None
