"""Do what a user does: save a notebook, choose Run All, and type commands."""

import atexit
import json
import os
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path
from tempfile import mkdtemp
from textwrap import dedent

ROOT = Path(__file__).parents[3]
IMPORTS = "import streamweave_lab as sw\nfrom streamweave_lab import connectors as c"


def graph_of(function, source="sw.Replay('n', [1, 2, 3])", options=""):
    """Return the expression of a graph that writes the function's results to out.jsonl."""
    return f"sw.Graph('shop', {source} >> sw.Map('f', {function}{options}) >> c.JSONLinesFile('out', 'out.jsonl'))"


def save(folder, *cells, tags=None, files=None):
    """Write shop.ipynb, whose first cell has the imports. `tags` has a tag by the number of its cell."""
    saved = [
        {
            "cell_type": "code",
            "source": dedent(source).strip("\n"),
            "metadata": {"tags": [tags[number]]} if number in (tags or {}) else {},
            "outputs": [],
            "execution_count": None,
        }
        for number, source in enumerate((IMPORTS, *cells), 1)
    ]
    notebook = json.dumps({"nbformat": 4, "nbformat_minor": 4, "metadata": {}, "cells": saved})
    for name, text in {"shop.ipynb": notebook, **(files or {})}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")


def call(folder, *command, code=0, **variables):
    done = subprocess.run(command, cwd=folder, env=os.environ | variables, capture_output=True, text=True, check=False)
    assert code in (None, done.returncode), done.stdout + done.stderr
    return done.stderr


@cache
def _sharing():
    """Return the variables with which `bundle` runs `sharing/sitecustomize.py`."""
    folder = mkdtemp(prefix="bundles-")
    atexit.register(shutil.rmtree, folder)
    paths = [str(Path(__file__).with_name("sharing")), os.environ.get("PYTHONPATH")]
    return {"SHARED_BY_BUNDLES": folder, "PYTHONPATH": os.pathsep.join(filter(None, paths))}


def typed(folder, line, *, anew=False, **options):
    """Run a command of ours, and return what it has printed on stderr.

    `bundle` takes the wheels of an earlier one, unless it must pack them `anew`, or has a search path of its own.
    """
    if line.startswith("bundle ") and not anew and "PYTHONPATH" not in options:
        options |= _sharing()
    return call(folder, Path(sys.executable).with_name("streamweave-lab"), *line.split(), **options)


def run_all(folder):
    call(folder, Path(sys.executable).with_name("jupyter-execute"), "shop.ipynb")


def try_it(bundle, said, **options):
    """Run the command that `bundle` has suggested, in a working folder as a service does. Return the results."""
    line = said.partition("&& streamweave-lab ")[2].partition(")")[0]
    typed(bundle, f"{line} --work-in work", **options)
    return take_results(bundle / "work")


def take_results(folder):
    file = folder / "out.jsonl"
    lines = file.read_text(encoding="utf-8").splitlines() if file.exists() else []
    file.unlink(missing_ok=True)
    return [json.loads(line) for line in lines]


def all_text(folder):
    return b"".join(file.read_bytes() for file in folder.rglob("*") if file.is_file()).decode(errors="replace")
