"""The runbooks as the person on call uses them. nbval runs the first fire drill of each."""

import ast
import asyncio
import json
import re
import subprocess
import sys
from contextlib import closing
from itertools import pairwise
from pathlib import Path

import nbformat
import pytest
from nbclient import NotebookClient

from streamweave_lab.http.server.access import Limits
from streamweave_lab.runbooks import catalog
from streamweave_lab.runbooks.catalog import NOTEBOOK_OF
from streamweave_lab.runbooks.diagnose import Cause
from streamweave_lab.runbooks.faults import start_drill
from streamweave_lab.runbooks.waiting import wait_until
from streamweave_lab.status.catalogue.table import ALERTS
from tests.notebooks.cells import address_of, follow, proposed

ROOT = Path(__file__).parents[2]
RUNBOOKS = sorted((ROOT / "notebooks" / "runbooks").glob("[a-z]*.ipynb"))
ALSO_RIGHT = {"shards_have_different_configurations": {"not_ready", "backpressure"}}  # a call is slow or hangs
DAILY = ("the_service_is_down",)


def tags(cell):
    return cell.metadata.get("tags", ())


def printed(cells):
    return "".join(output.get("text", "") for cell in cells for output in cell.get("outputs", ()))


def test_the_catalog_has_each_notebook_and_each_alert():
    assert {path.stem for path in RUNBOOKS} == set(catalog.RUNBOOKS)
    assert set(ALERTS) <= set(NOTEBOOK_OF)
    assert {cause.runbook for cause in Cause} - {""} <= set(catalog.RUNBOOKS)


@pytest.mark.parametrize("path", RUNBOOKS, ids=lambda path: path.stem)
def test_a_runbook_names_only_runbooks_that_exist(path):
    text = "\n".join(cell.source for cell in nbformat.read(path, 4).cells)
    assert set(re.findall(r"the runbook (\w+_\w+)", text)) <= set(catalog.RUNBOOKS)
    assert set(re.findall(r'(?:refer|start_drill)\("(\w+)"', text)) == {path.stem}
    for link in re.findall(r"\]\(([^)#]+)", text):
        assert (path.parent / link).exists(), link


def test_a_drill_of_another_runbook_is_refused():
    with pytest.raises(ValueError, match="one of not_ready, a_call_hangs"):
        asyncio.run(start_drill("not_ready", "a_poison_item"))


@pytest.mark.parametrize("path", RUNBOOKS, ids=lambda path: path.stem)
def test_the_procedure_knows_nothing_of_the_drill_and_shows_each_change_a_cell_before(path):
    cells = [cell for cell in nbformat.read(path, 4).cells if cell.cell_type == "code"]
    assert "parameters" in tags(cells[0])
    for before, cell in pairwise(cells[1:]):
        if "drill" in tags(cell):
            for statement in ast.parse(cell.source).body:
                assert ast.unparse(statement).startswith(("if drill:", "drill = None if url or store else"))
        elif "incident" not in tags(cell):
            assert "drill" not in cell.source
        if ".apply(" in cell.source:
            assert ("change = " in before.source, "change = " in cell.source) == (True, False)
    assert "It is over: " in printed(cells)
    assert "No order is lost" in printed(cells[-1:])


@pytest.mark.systems
@pytest.mark.parametrize(
    "path",
    [pytest.param(path, id=path.stem, marks=() if path.stem in DAILY else pytest.mark.long) for path in RUNBOOKS],
)
def test_with_an_address_papermill_repairs_a_service_of_another_process_only_after_approval(path, tmp_path):
    book = nbformat.read(path, 4)
    begin = next(number for number, cell in enumerate(book.cells) if "incident" in tags(cell))
    names = [
        each.targets[0].id for each in ast.parse(next(c for c in book.cells if "parameters" in tags(c)).source).body
    ]
    tell = f"""import json
own = {{"url": drill.incident.url, "token_file": drill.incident.token_file}}
print(json.dumps({{name: globals()[name] for name in {names}}} | own))"""
    book.cells[begin] = nbformat.v4.new_code_cell(tell)
    service = NotebookClient(book, timeout=400, resources={"metadata": {"path": tmp_path}})
    service.reset_execution_trackers()

    def on_call(approve):
        given = printed([book.cells[begin]]).replace('"approve": false', f'"approve": {approve}')
        command = [sys.executable, "-m", "papermill", path, "out.ipynb", "--no-progress-bar", "-y", given]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=600, check=False)
        assert done.returncode == 0, done.stderr
        return printed(nbformat.read(tmp_path / "out.ipynb", 4).cells)

    with service.setup_kernel():
        for number in range(begin + 1):
            service.execute_cell(book.cells[number], number)
        assert "\n$ " not in on_call("false")
        assert "It is over: " in on_call("true")
        for number, cell in enumerate(book.cells):
            if number > begin and "drill" in tags(cell):
                service.execute_cell(cell, number)
    assert "No order is lost" in printed(book.cells[-1:])


@pytest.mark.long
@pytest.mark.parametrize("fault", [fault for faults in catalog.RUNBOOKS.values() for fault in faults])
def test_each_fault_is_repaired_by_its_runbook_and_no_other_proposes_a_command(fault, capsys):
    async def main():
        own = NOTEBOOK_OF[fault]
        with closing(await start_drill(own, fault)) as drill:
            # A runbook takes whichever of these is given, and else the advice of the run.
            parameters = {"edit_command": "", "repair_command": "", "deploy_command": ""}
            drill.fill_in(parameters)
            for other in sorted(catalog.RUNBOOKS.keys() - {own} - ALSO_RIGHT.get(fault, set())):
                assert await proposed(other, **address_of(drill), wanted_workers=0) == [], capsys.readouterr().out
            if fault == "commands_cannot_reach_the_run":  # the other runbooks have used up the server's wrong tokens
                await asyncio.sleep(Limits().wrong_burst / Limits().wrong_tokens)
            if fault == "shards_have_different_configurations":  # the fault must wait for a slow reader
                await drill.incident.until("the run is not ready", lambda status: not status.ready)
            await follow(own, drill, **parameters)
            said = capsys.readouterr().out
            assert ("\n$ " in said, "It is over: " in said) == (True, True), said
            await drill.finish()

    asyncio.run(main())


@pytest.mark.long
def test_after_a_takeover_the_alert_the_diagnosis_and_the_store_name_the_same_part():
    async def main():
        with closing(await start_drill("a_host_or_link_has_failed")) as drill:

            async def answer(command):
                output = await drill.incident.look(f"streamweave-lab {command} --store {drill.store} --json")
                return json.loads(output.text)

            async def recorded():
                return (await answer("cluster status"))["broken"]

            (alert,) = await drill.series('ALERTS{alertname="StreamweavePartBroken"}')
            (part,) = await wait_until("the record has the broken part", recorded)
            findings = (await answer("diagnose"))["findings"]
            assert alert["metric"]["part"] == part["name"]
            assert findings[0]["evidence"] == [part["text"]]
            assert "takeover" in [each["cause"] for each in findings]

    asyncio.run(main())
