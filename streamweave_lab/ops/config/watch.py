"""Reload a configuration when its files have changed and are complete."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.actor import acting
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.model import files_of
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.errors import ConfigError, IllegalMoveError
from streamweave_lab.extras import needing
from streamweave_lab.ops.config.settled_files import QUIET, Contents, read_contents, same_texts, wait_until_complete

if TYPE_CHECKING:
    from streamweave_lab.config.diff import Plan
    from streamweave_lab.engine.base_run import OwnRun
    from streamweave_lab.engine.reports import Reloaded


def watch_config(run: OwnRun, *, verify: Duration = 5.0) -> Watch:
    """See `LocalRun.watch_config`."""
    verify = seconds_if_duration("watch_config", "verify", verify)
    with needing("watching configuration files", "ops"):
        import watchfiles  # noqa: F401 - to report at once that it is missing
    files = files_of(run.config) if run.config is not None else ()
    if not files:
        problem = "there is no file to watch; start it with a configuration from Config.load(path)"
        raise ConfigError(f"run {run.name!r}", (problem,))
    if run.loop is None:
        raise IllegalMoveError(run.name, "watch its configuration", "virtual")
    return Watch(run, files, verify)


_CHECK_SECONDS = 1.0
"""Seconds between two checks without a notification: network drives and new folders send none."""
_BURST = 0.1
"""Seconds without further notifications after which the files are read."""


class Watch:
    """Reloads a run when a file of its configuration changes, until it is closed or the run ends."""

    def __init__(self, run: OwnRun, files: tuple[Path, ...], verify: float) -> None:
        self._run, self._verify = run, verify
        self.files = tuple(path.absolute() for path in files)
        """The watched files: the configuration, and its secrets."""
        self._seen: Contents | None = None
        """What the files held when the run last read them."""
        self._was_refused = False
        self._over = threading.Event()
        run.on_end(self._over.set)
        threading.Thread(target=self._watch, name=f"watch {files[0].name}", daemon=True).start()

    def __repr__(self) -> str:
        return f"<Watch of {', '.join(path.name for path in self.files)}: {'closed' if self.closed else 'watching'}>"

    @property
    def closed(self) -> bool:
        """Whether watching has ended."""
        return self._over.is_set()

    def close(self) -> None:
        """Stop watching at once. A reload that has begun is completed."""
        self._over.set()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # --- In the thread ---

    def _watch(self) -> None:
        self._check()  # remember what the files hold before they change
        while not self._over.is_set():
            folders = [folder for folder in dict.fromkeys(path.parent for path in self.files) if folder.is_dir()]
            if not folders:
                self._over.wait(_BURST)
                self._check()
                continue
            try:
                for _ in self._notifications(folders):
                    self._check()
                    if not all(folder.is_dir() for folder in folders):
                        break
            except (OSError, RuntimeError):  # a folder was removed, or the system has no more watches
                self._over.wait(_CHECK_SECONDS)
                self._check()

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
            stop_event=self._over,
            raise_interrupt=False,
            step=int(_BURST * 1000),
            rust_timeout=int(_CHECK_SECONDS * 1000),
            yield_on_timeout=True,
            ignore_permission_denied=True,
        )

    def _check(self) -> None:
        with (
            acting(f"file {self.files[0].name}"),
            suppress(IllegalMoveError, CancelledError, RuntimeError),  # the run has ended
        ):
            if not self._is_due():
                return
            content = wait_until_complete(self.files, self._seen, SYSTEM_CLOCK, self._over.wait)
            if content is None or not self._takes_configuration():
                return
            if not same_texts(self._seen, content) or (self._was_refused and self._would_change(if_refused=False)):
                self._seen = content
                self._reload()

    def _is_due(self) -> bool:
        """Return whether there is a change to apply or to refuse."""
        if not self._takes_configuration():
            return False
        content = read_contents(self.files, self._seen)
        if self._seen is None and not self._would_change(if_refused=True):
            self._seen = content
            return False
        if not same_texts(self._seen, content):
            return True
        # A refused configuration can become valid without a change, when a secret file that it names has appeared.
        return self._was_refused and self._would_change(if_refused=False) and not self._over.wait(QUIET)

    def _takes_configuration(self) -> bool:
        """Return whether the run can change its configuration now. A paused run cannot until it is resumed."""
        return not self._over.is_set() and self._run.status().state == "running"

    def _would_change(self, *, if_refused: bool) -> bool:
        """Return whether a reload would change something. Return `if_refused` if it would be refused."""
        try:
            plan: Plan | None = self._answer(self._run.ask("plan"))
        except ConfigError:
            return if_refused
        return plan is not None and bool(plan.changes) and (if_refused or not plan.refused)

    def _reload(self) -> None:
        report: Reloaded | None = self._answer(self._run.ask("reload", verify=self._verify))
        self._was_refused = report is not None and not report.applied and not report.rolled_back
        config = self._run.config
        files = tuple(path.absolute() for path in files_of(config)) if config is not None else ()
        if files and files != self.files:
            self.files, self._seen = files, None

    def _answer(self, asked: Future[Any]) -> Any:
        """Return the answer of the run; None if watching ends first, because a closed loop never answers."""
        while not self._over.is_set():
            with suppress(TimeoutError):
                return asked.result(_CHECK_SECONDS)
        return None


__all__ = ["Watch", "watch_config"]
