"""Options and settings for all tests."""

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from hypothesis import HealthCheck, find, settings
from hypothesis import strategies as st

from streamweave_lab.state.class_names import _FIRST, first_name
from streamweave_lab.state.codec import objects
from tests import messages, sketches
from tests.benchmarks.jupyter.kernels import reserve_ports_of_kernels
from tests.examples import ARE_ALWAYS_THE_SAME, examples
from tests.postgres import pgbouncer, pgbouncer_in_session_mode, postgres, postgres_server
from tests.processes import new_children
from tests.recording.patience import patient_record
from tests.status.catalogue.heard import events_are_in_the_catalogue

__all__ = [
    "events_are_in_the_catalogue",
    "new_children",
    "patient_record",
    "pgbouncer",
    "pgbouncer_in_session_mode",
    "postgres",
    "postgres_server",
]

_NEVER_MOVED = (
    "streamweave_lab.graph.fields.built_class:",
    "streamweave_lab.errors:",
    "streamweave_lab.examples.",
    "streamweave_lab.runbooks.",
)

# How fast a machine is, and how long it stands still now and then, is not a property of what is tested.
settings.register_profile(
    "any machine",
    max_examples=examples(30),
    derandomize=ARE_ALWAYS_THE_SAME,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.load_profile("any machine")
# Hypothesis also draws the constants of the imported modules, so its examples would depend on the other selected tests.
# It has no setting for that, and older versions lack the module.
if ARE_ALWAYS_THE_SAME and (providers := sys.modules.get("hypothesis.internal.conjecture.providers")):
    providers.is_local_module_file = lambda _: False


@pytest.fixture
def anyio_backend() -> str:
    """Runs need asyncio. Without this, tests with the mark `anyio` may be repeated on trio."""
    return "asyncio"


@pytest.fixture(autouse=True)
def _search_path_as_before() -> Iterator[None]:
    """Commands add the folder of a graph to `sys.path`. Its modules must not be found by the next test."""
    before = [*sys.path]
    yield
    sys.path[:] = before


@pytest.fixture(autouse=True)
def _enough_processor_time() -> Iterator[None]:
    """Hide the waits for a processor. On a busy machine, runs would blame those instead of what a test has planted."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr("streamweave_lab.engine.loop_monitor.seconds_without_processor", lambda _: None)
        yield


@pytest.fixture(autouse=True)
def _stored_classes_have_first_names() -> Iterator[None]:
    """Fail if the test has encoded a class of the package whose stored name would change when its code moves."""
    unlisted: set[str] = set()

    def note(module: str, name: str) -> tuple[str, str]:
        whole = f"{module}:{name}"
        if whole.startswith("streamweave_lab.") and not whole.startswith(_NEVER_MOVED) and whole not in _FIRST:
            unlisted.add(whole)
        return first_name(module, name)

    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(objects, "first_name", note)
        yield
    assert not unlisted, "add them to FIRST_NAMES in state/class_names.py"


@pytest.fixture(autouse=True)
def _also_on_shards(request: pytest.FixtureRequest) -> Iterator[None]:
    most = request.config.getoption("on_shards", default=0)
    if not most:
        yield
        return
    from tests.on_shards import Comparison
    from tests.shard_exemptions import EXEMPTIONS, NOT_REPEATED

    with pytest.MonkeyPatch.context() as monkeypatch:
        name = request.node.originalname
        comparison = Comparison(monkeypatch, most, EXEMPTIONS.get(request.node.name) or EXEMPTIONS.get(name, ()))
        comparison.is_on = name not in NOT_REPEATED
        yield
    assert not comparison.differences, "\n".join(comparison.differences)


def pytest_addoption(parser: pytest.Parser) -> None:
    said = "repeat the first N run_to_end() of each test on 1, 2 and 7 shards, and compare the results"
    parser.addoption("--on-shards", type=int, default=0, metavar="N", help=said)
    parser.addoption("--reword", action="store_true", help="write to tests/messages.txt what the package says now")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Any:
    """Hide the tests and their imports from the garbage collector, which would stop for half a second to visit them."""
    # At its first use, Hypothesis asks the collector who holds its generator, and warns if the holder is hidden.
    find(st.none(), lambda _: True)
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()
        gc.collect()
        gc.freeze()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Any:
    with sketches.skipping_if_needed():
        return (yield)


def pytest_configure(config: pytest.Config) -> None:
    reserve_ports_of_kernels()
    sketches.stand_in_if_missing()
    if config.getoption("reword", default=False):
        messages.reworded = {}
        pytest.raises, pytest.warns = _any_message(pytest.raises), _any_message(pytest.warns)


def _any_message(checked: Any) -> Any:
    """Return `pytest.raises` or `pytest.warns`, but accepting and noting a new wording."""

    def checks(expected: Any, *call: Any, match: Any = None, **options: Any) -> Any:
        if isinstance(match, messages.Wording):
            return _noted(checked(expected, **options), match)
        return checked(expected, *call, **options, **({} if match is None else {"match": match}))

    return checks


@contextmanager
def _noted(checked: Any, message: messages.Wording) -> Iterator[Any]:
    with checked as caught:
        yield caught
    heard = [caught.value] if isinstance(caught, pytest.ExceptionInfo) else [warning.message for warning in caught]
    assert messages.mentions(map(str, heard), message)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Write the new wordings, or send them to the process that started this one (`-n`)."""
    if messages.reworded is None:
        return
    if hasattr(session.config, "workeroutput"):
        session.config.workeroutput["wordings"] = (messages.reworded, sorted(messages.unchanged))
    else:
        messages.save()


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    if messages.reworded is not None:
        reworded, unchanged = getattr(node, "workeroutput", {}).get("wordings", ({}, ()))
        messages.reworded |= reworded
        messages.unchanged |= set(unchanged)


def pytest_terminal_summary(terminalreporter: Any) -> None:
    for key in sorted(messages.reworded or ()):
        torn = key in messages.unchanged
        terminalreporter.write_line(
            f"reworded: {key}" + "; another test still meets the old text: give one of them a key of its own" * torn
        )
