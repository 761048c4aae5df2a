"""A plugin that keeps the settings of the user's shell away from the tests, and from the processes that they start.

The time zone, the locale and the PATH stay as they are, because the package must work with any.
"""

import os
import signal
import tempfile
from pathlib import Path

import pytest

_OTHER_ENVIRONMENTS = ("VIRTUAL_ENV", "CONDA_PREFIX", "CONDA_DEFAULT_ENV")
_SETTINGS = ("JUPYTER", "PYTHONSTARTUP", "STREAMWEAVE_", "OTEL_", "DASK_", "FORCE_COLOR", "NO_COLOR")
_FOLDERS_WITH_SETTINGS = ("IPYTHONDIR", "JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "DASK_CONFIG")


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Act before any conftest.py, because some libraries read their settings when they are imported."""
    for name in [*os.environ]:
        if name.startswith(_OTHER_ENVIRONMENTS + _SETTINGS):
            del os.environ[name]
    home = tempfile.TemporaryDirectory(prefix="settings-", ignore_cleanup_errors=True)
    early_config.add_cleanup(home.cleanup)
    for name in _FOLDERS_WITH_SETTINGS:
        folder = Path(home.name, name.lower())
        folder.mkdir()
        os.environ[name] = str(folder)
    _stop_ignoring_signals()


def _stop_ignoring_signals() -> None:
    """A background job ignores SIGINT, and `nohup` SIGHUP. The processes that tests send them to would inherit that."""
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if hasattr(signal, "SIGHUP") and signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        signal.signal(signal.SIGHUP, lambda *_: None)  # a new program does not inherit a handler
