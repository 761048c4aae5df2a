"""One place knows the hosts of notebooks. What it does in real marimo is in tests/browser/test_marimo.py."""

from __future__ import annotations

import ast
import asyncio
import re
import sys
import threading
import warnings
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType, SimpleNamespace
from unittest.mock import Mock

import pytest

import streamweave_lab as sw
from streamweave_lab.engine import registry
from streamweave_lab.helpers.platforms import hosts, marimo
from streamweave_lab.jupyter import extension, marimo_kernel
from streamweave_lab.testing.loop import run_virtual

PACKAGE = Path(sw.__file__).parent
HOST = re.compile(r"(IPython|ipykernel|marimo|google\.colab|pyodide_kernel|get_ipython)(\.[\w.]*)?")
MAY_NAME_A_HOST = {
    "helpers/platforms/hosts.py",
    "helpers/platforms/marimo.py",
    "jupyter/old_kernels.py",  # mends ipykernel itself
    "jupyter/magics.py",  # subclasses IPython's class
    "graph/completion.py",  # returns IPython's classes
    "helpers/extras.py",  # names packages to install
    "cli/course/installs.py",  # reads the magics in the text of a cell
}


def hosts_named_in(code: str) -> set[str]:
    names = set()
    for part in ast.walk(ast.parse(code)):
        names |= {getattr(part, field, None) for field in ("module", "name", "id", "value")}
    return {name for name in names if isinstance(name, str) and HOST.fullmatch(name)}


@pytest.mark.parametrize(
    "code", ["import marimo", "from IPython.display import x", "get_ipython()", "'google.colab' in sys.modules"]
)
def test_a_check_for_a_host_is_found(code: str) -> None:
    assert hosts_named_in(code)


def test_only_one_place_asks_which_host_this_is() -> None:
    texts = {file.relative_to(PACKAGE).as_posix(): file.read_text(encoding="utf-8") for file in PACKAGE.rglob("*.py")}
    naming = {name for name, text in texts.items() if HOST.search(text) and hosts_named_in(text)}
    assert naming - MAY_NAME_A_HOST == set()
    del texts["jupyter/magics.py"]
    assert [name for name, text in texts.items() if re.search(r"(?<!@styled\n)    def _repr_html_", text)] == []


def test_widgets_look_for_the_focus_inside_shadow_roots() -> None:
    files = [file for file in (PACKAGE.parent / "frontend/src").rglob("*.ts") if not file.name.endswith(".test.ts")]
    assert [file.name for file in files if "document.activeElement" in file.read_text("utf-8")] == ["shadow.ts"]


def test_half_imported_hosts_are_no_hosts(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("IPython.core.interactiveshell", "ipykernel.kernelapp", "marimo", "marimo._runtime.context.types"):
        monkeypatch.setitem(sys.modules, name, ModuleType(name))
    before = set(sys.modules)
    assert not hosts.in_kernel()
    assert not hosts.in_kernel_with_signals()
    assert (hosts.cell_name("cell.py"), hosts.variables(), hosts.owning_cell()) == (None, None, None)
    assert set(sys.modules) == before


class Imitation:
    """Stands in for marimo's contexts, on the thread that has made it."""

    def __init__(self) -> None:
        self._here = threading.local()
        self.items: list = []

    def safe_get_context(self) -> SimpleNamespace | None:
        return getattr(self._here, "context", None)

    def enter(self, mode: str) -> marimo.MarimoSession:
        self._here.context = SimpleNamespace(session_mode=mode, parent=None, globals={}, cell_id=None, stream=None)
        self._here.context.cell_lifecycle_registry = SimpleNamespace(inject=lambda _, item: self.items.append(item))
        session = marimo.marimo_session()
        session.thread = threading.current_thread()
        return session


@pytest.fixture
def imitation(monkeypatch: pytest.MonkeyPatch) -> Iterator[Imitation]:
    monkeypatch.setitem(sys.modules, "marimo._runtime.context.types", made := Imitation())
    monkeypatch.setattr(marimo.MarimoSession, "has_been_any", False)
    monkeypatch.setattr(registry, "_RUNS", {})
    monkeypatch.setattr(registry, "_OF_SESSIONS", {})
    yield made
    marimo.SESSIONS.clear()


def on_other_thread(work) -> None:
    thread = threading.Thread(target=work)
    thread.start()
    thread.join()


@pytest.mark.parametrize("mode", ["edit", "run"])
def test_another_thread_works_for_a_session_of_an_app_only_if_it_is_told(imitation: Imitation, mode: str) -> None:
    session, seen = imitation.enter(mode), []

    def look() -> None:
        seen.append((hosts.in_kernel(), marimo.marimo_session()))

    told = marimo.in_this_session(look)
    on_other_thread(lambda: (told(), look()))
    assert seen == [(True, session), (True, session if mode == "edit" else None)]


def test_the_end_of_a_session_leaves_the_runs_of_another(imitation: Imitation) -> None:
    async def main() -> None:
        graph = sw.Graph("same", sw.Replay("numbers", range(1000), every=1) >> sw.Count("end"))
        one, first = imitation.enter("run"), graph.start()
        other, second = imitation.enter("run"), graph.start()
        assert sw.runs() == {"same": second}
        assert registry.active_runs() == [first, second]
        await extension.end_runs(session=one)
        assert registry.active_runs() == registry.active_runs(other) == [second]
        registry.forget(one)
        assert registry.newest_runs() == [second]
        await second.stop()

    run_virtual(main())


@pytest.mark.parametrize(("second_store", "left"), [("one.db", 1), ("other.db", 2)])
def test_a_session_takes_over_only_a_run_of_the_same_store(imitation: Imitation, tmp_path, second_store, left) -> None:
    async def main() -> None:
        graph = sw.Graph("same", sw.Replay("numbers", range(1000), every=1) >> sw.Count("end"))
        for store in ("one.db", second_store):
            imitation.enter("run")
            await graph.start(store=tmp_path / store, resume=True).started()
        assert len(registry.active_runs()) == left
        await extension.end_runs()

    run_virtual(main())


@pytest.mark.parametrize("mode", ["edit", "run"])
def test_a_text_goes_to_the_cell_of_its_run_and_never_to_visitors(
    imitation: Imitation, monkeypatch, capfd, mode
) -> None:
    private = Mock(execution_id_for=lambda _: None, CellChannel=str, AlertNotification=lambda *parts: parts)
    for name in ("notification_utils", "notification", "context", "cell_output"):
        monkeypatch.setitem(sys.modules, f"marimo._messaging.{name}", private)
    under_cell, toast = private.CellNotificationUtils.broadcast_console_output, private.broadcast_notification
    session = imitation.enter(mode)
    session.context.cell_id = "start"
    session.note_start("shop")
    session.context.cell_id = "other"
    hosts.say("shop", "early", is_warning=True)
    assert all(item.dispose(deletion=True) for item in imitation.items)
    hosts.say("shop", "<b>late</b>", is_warning=True)
    hosts.say("shop", "no warning", is_warning=False)

    toasts = [call.args[0][1] for call in toast.call_args_list]
    if mode == "edit":
        under_cell.assert_called_once_with("stderr", "text/plain", "early\n", "start", None, None)
        assert toasts == ["&lt;b&gt;late&lt;/b&gt;"]
    else:
        under_cell.assert_not_called()
        assert toasts == ["A run has failed or warns. The server's log has the details."] * 2
    assert capfd.readouterr().err.endswith("<b>late</b>\nno warning\n")


def test_marimo_gets_one_form_of_a_graph_and_tables_with_its_style(imitation: Imitation) -> None:
    graph = sw.Graph("g", sw.Replay("numbers", [1]) >> sw.Count("end"))
    explained = graph.run_to_end().explain()
    plain = explained._repr_html_()
    assert len(graph._repr_mimebundle_()) > 1
    imitation.enter("run")
    assert list(graph._repr_mimebundle_()) == ["text/html"]
    assert explained._repr_html_() == f'<div class="markdown">{plain}</div>'


@pytest.mark.parametrize(
    ("own", "above", "is_stale", "ends"),
    [
        ("success", "success", False, True),
        ("cancelled", "cancelled", False, True),  # by mo.stop
        ("success", "success", True, False),
        ("exception", "success", False, False),
        ("cancelled", "exception", False, False),
        ("deleted", "success", False, True),
        ("no Python", "success", False, False),
    ],
)
def test_a_run_outlives_its_cell_only_while_that_is_broken_or_stale(own, above, is_stale, ends) -> None:
    cells = {"above": SimpleNamespace(run_result_status=above)}
    if own not in ("deleted", "no Python"):
        cells["own"] = SimpleNamespace(run_result_status=own, stale=is_stale)
    kernel = SimpleNamespace(cell_metadata=[] if own == "deleted" else ["own"])
    context = SimpleNamespace(graph=SimpleNamespace(cells=cells, ancestors=lambda _: {"above"}), _kernel=kernel)
    assert marimo_kernel._is_settled(context, "own") is ends


def test_a_click_during_a_cell_is_handled_once_and_other_commands_wait(imitation: Imitation, monkeypatch) -> None:
    private = SimpleNamespace(StopKernelCommand=bytes, ModelCustomMessage=str, drain_pending=lambda *_: None)
    for name in ("commands", "kernel_lifecycle"):
        monkeypatch.setitem(sys.modules, f"marimo._runtime.{name}", private)
    monkeypatch.setattr("streamweave_lab.jupyter.base_widget.WIDGETS", {"ours": (widget := Mock())})
    click, seen, foreign = (
        SimpleNamespace(message="", model_id=model, token=token, into_comm_payload=lambda token=token: token)
        for model, token in (("ours", "click"), ("ours", "seen"), ("theirs", "foreign"))
    )
    pending, handled = [seen, click, foreign, "run a cell"], {"seen"}
    loop = {"pending": pending, "control_queue": None, "ui_request_mgr": SimpleNamespace(_processed_tokens=handled)}
    marimo_kernel._deliver_messages(loop, imitation.enter("run"))
    widget._handle_msg.assert_called_once_with("click")
    assert (pending, handled) == ([seen, foreign, "run a cell"], {"seen", "click"})


def test_only_our_warnings_are_taken_to_the_page(imitation: Imitation, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(warnings, "showwarning", as_before := Mock())
    monkeypatch.setattr(imitation.enter("run"), "say", say := Mock())
    marimo_kernel._show_warnings.__wrapped__()
    for file in ("streamweave_lab", "theirs.py"):
        warnings.showwarning("mind", RuntimeWarning, file, 0)
    say.assert_called_once_with("", "RuntimeWarning: mind", is_warning=True)
    as_before.assert_called_once_with("mind", RuntimeWarning, "theirs.py", 0)


@pytest.mark.parametrize(("is_settled", "has_variable"), [(True, False), (True, True), (False, False)])
def test_a_run_without_a_cell_ends_unless_a_variable_has_it(imitation, monkeypatch, is_settled, has_variable) -> None:
    monkeypatch.setattr(marimo_kernel, "_is_settled", lambda *_: is_settled)
    session = imitation.enter("run")
    session.context.cell_id, session.say = "start", Mock()

    async def main() -> None:
        run = sw.Graph("g", sw.Replay("numbers", range(1000), every=1) >> sw.Count("end")).start()
        session.context.globals["run"] = run if has_variable else None
        for item in imitation.items:
            item.dispose()
        marimo_kernel._end_runs_without_cell(session)
        await asyncio.sleep(5)
        assert run.settled == session.say.called == (is_settled and not has_variable)
        await run.stop()

    run_virtual(main())


def test_a_host_that_is_imported_but_not_running_is_not_started(monkeypatch: pytest.MonkeyPatch) -> None:
    idle = SimpleNamespace(IPKernelApp=Mock(initialized=lambda: False))
    monkeypatch.setitem(sys.modules, "ipykernel.kernelapp", idle)
    assert hosts.ipykernel_app() is None


def test_a_marimo_without_our_private_interfaces_still_gets_the_text(imitation: Imitation, capsys, monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, "marimo._messaging.context", ModuleType("older"))
    imitation.enter("edit")
    hosts.say("shop", "it has failed", is_warning=True)
    assert capsys.readouterr().err == "it has failed\n"
