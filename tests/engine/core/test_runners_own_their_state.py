"""Only runners write to runners. Any other feature calls their methods, or is a watcher with a state of its own."""

import ast
from pathlib import Path

import pytest

import streamweave_lab

PACKAGE = Path(streamweave_lab.__file__).parent
RUNNERS = PACKAGE / "engine/core/runners"
WOVEN_IN = {
    "engine/core/failures/restarts.py",  # supervision
    "engine/core/failures/reopening.py",
    "cluster/exchange/receive.py",  # its senders are shards, and not runners
    "engine/reconfigure/tune_nodes.py",  # tuning
    "engine/core/snapshots/kept_counts.py",  # shards
}
OTHER_OBJECTS = {"self", "channel", "core", "run", "execution", "checkpointer", "InterruptState"}
"""Names of objects that are no runners, but have some attributes of the same name."""


def is_runner(node):
    return isinstance(node, ast.ClassDef) and any(
        "Runner" in each for each in [node.name, *map(ast.unparse, node.bases)]
    )


def writes(tree):
    """Yield the attributes that are assigned, or whose items are. Those in classes of runners are left out."""
    for node in ast.iter_child_nodes(tree):
        if isinstance(getattr(node, "ctx", None), ast.Store):
            target = node.value if isinstance(node, ast.Subscript) else node
            if isinstance(target, ast.Attribute):
                yield target
        if not is_runner(node):
            yield from writes(node)


def foreign_writes(tree, attributes):
    for target in writes(tree):
        owner = ast.unparse(target.value).rpartition(".")[2].lstrip("_")
        if owner == "runner" or (target.attr in attributes and owner not in OTHER_OBJECTS):
            yield ast.unparse(target)


@pytest.mark.parametrize(
    "line", ["runner.new = 1", "self._head.limit += 1", "a, each.limit = b", "sender.limit[0] = 1"]
)
def test_a_write_to_a_runner_is_found(line):
    assert len([*foreign_writes(ast.parse(line), {"limit"})]) == 1


def test_only_runners_write_to_runners():
    texts = {file: file.read_text() for file in PACKAGE.rglob("*.py")}
    trees = {file: ast.parse(text) for file, text in texts.items() if "runner" in text.lower()}
    classes = [node for tree in trees.values() for node in tree.body if is_runner(node)]
    attributes = {target.attr for each in classes for target in writes(each) if ast.unparse(target.value) == "self"}
    found = [
        f"{name}: {write}"
        for file, tree in trees.items()
        if RUNNERS not in file.parents and (name := file.relative_to(PACKAGE).as_posix()) not in WOVEN_IN
        for write in foreign_writes(tree, attributes)
    ]
    assert "run_seconds" in attributes
    assert not found, "\n".join(found)
