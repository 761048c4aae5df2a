"""Run the cells of a runbook in this process, which costs far less than a kernel."""

import ast
import inspect
import json
from pathlib import Path

from streamweave_lab.runbooks.catalog import NOTEBOOK_OF

FOLDER = Path(__file__).parents[2] / "notebooks" / "runbooks"
ONLY_SHOWN = ("await incident.look", "await incident.console", "await record_in", "await checkpoints", "None if")


def cells_of(name):
    return json.loads((FOLDER / f"{NOTEBOOK_OF[name]}.ipynb").read_text(encoding="utf-8"))["cells"]


async def run_cell(source, names):
    result = eval(compile(source, "cell", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names)
    if inspect.iscoroutine(result):
        await result


async def proposed(name, **parameters):
    """Return the commands that a runbook proposes, and run none. Unless it is given, a command is its own name."""
    names, commands = {}, []
    for cell in cells_of(name):
        source = "".join(cell["source"])
        if source.startswith("## It is over"):
            break
        if ".apply(" in source:
            commands += names["change"].commands
        elif cell["cell_type"] == "code" and not source.startswith(ONLY_SHOWN):
            await run_cell(source, names)
        if "parameters" in cell["metadata"].get("tags", ()):
            only_look = ("log_command", "validate_command", "rehearse_command", "space_command")
            names |= {each: each for each in names if each.endswith("_command") and each not in only_look}
            names |= {"watch_seconds": 0.2, "steady_seconds": 0} | parameters
    return commands


async def follow(name, drill, **parameters):
    """Run a whole runbook on the drill's service, with approval. Each command that is not given fails."""
    names = {}
    for cell in cells_of(name):
        source = "".join(cell["source"])
        if cell["cell_type"] == "code" and ".console()" not in source:
            await run_cell(source, names)
        if "parameters" in cell["metadata"].get("tags", ()):
            names |= {each: "false" for each in names if each.endswith("_command")}
            names |= address_of(drill) | {"approve": True, "steady_seconds": 1} | parameters


def address_of(drill):
    """Return the parameters that say where the drill's service is."""
    where = {"url": drill.url, "token_file": drill.incident.token_file, "store": drill.store}
    return where | {"log_command": drill.command("log"), "watch_seconds": 2}


def write_settings(text):
    """Write the configuration of a shop into the working directory."""
    Path("shop.toml").write_text(f"schema_version = 1\n{text}\n")
