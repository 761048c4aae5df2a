"""The package stays easy to find one's way in, and its lines can be read once, as far as a program can judge that."""

import ast
import re
import tomllib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

import streamweave_lab

PACKAGE = Path(streamweave_lab.__file__).parent
FOLDERS = sorted(path.parent for path in PACKAGE.rglob("__init__.py"))
MOST_FILES = 20
PUBLIC = {"__init__.py", "connectors", "errors.py", "examples", "operators", "runbooks", "testing", "widgets.py"}


def test_the_top_of_the_package_has_at_most_20_entries_besides_its_public_modules() -> None:
    files = [path for path in PACKAGE.rglob("*") if path.is_file() and "__pycache__" not in path.parts]
    entries = {file.relative_to(PACKAGE).parts[0] for file in files} - PUBLIC
    assert len(entries) <= MOST_FILES, sorted(entries)


def test_at_most_three_imports_go_up_the_layers() -> None:
    settings = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text(encoding="utf-8"))
    layers, *_ = settings["tool"]["importlinter"]["contracts"]
    assert layers["exhaustive"]
    assert len(layers["ignored_imports"]) <= 3


def test_no_folder_has_more_than_20_files_besides_its_init() -> None:
    sizes = {folder.relative_to(PACKAGE).as_posix(): len([*folder.glob("*.py")]) - 1 for folder in FOLDERS}
    assert {name: size for name, size in sizes.items() if size > MOST_FILES} == {}


def names_a_file_to_read(folder: Path) -> bool:
    docstring = ast.get_docstring(ast.parse((folder / "__init__.py").read_text(encoding="utf-8"))) or ""
    named = re.findall(r"`([\w/]+(?:\.py|/))`", docstring)
    return any((folder / name).exists() for name in named)


def test_each_folder_names_one_of_its_files_to_read_first() -> None:
    assert [folder.relative_to(PACKAGE).as_posix() for folder in FOLDERS if not names_a_file_to_read(folder)] == []


def count(kind: type[ast.AST], expression: ast.AST) -> int:
    return sum(isinstance(part, kind) for part in ast.walk(expression))


def dense_lines(source: str) -> Iterator[tuple[int, str]]:
    loop = ast.For | ast.AsyncFor | ast.comprehension
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.IfExp) and count(ast.IfExp, node) > 1:
            yield node.lineno, "a nested conditional expression"
        elif isinstance(node, loop) and isinstance(node.iter, ast.IfExp):
            yield node.iter.lineno, "a condition in the head of a loop"
        elif isinstance(node, ast.BoolOp) and count(ast.NamedExpr, node) > 1:
            yield node.lineno, "several walruses"


@pytest.mark.parametrize(
    "line", ["x = 1 if a else 2 if b else 3", "for x in xs if c else (): pass", "y = (a := f()) and (b := g(a))"]
)
def test_a_line_with_several_decisions_is_found(line: str) -> None:
    assert len([*dense_lines(line)]) == 1


def test_no_line_of_the_package_has_several_decisions() -> None:
    found = [
        f"{file.relative_to(PACKAGE)}:{line} has {what}"
        for file in PACKAGE.rglob("*.py")
        for line, what in dense_lines(file.read_text(encoding="utf-8"))
    ]
    assert found == []


def test_no_two_classes_outside_the_connectors_have_the_same_name() -> None:
    files = [file for file in PACKAGE.rglob("*.py") if not file.is_relative_to(PACKAGE / "connectors")]
    statements = [each for file in files for each in ast.parse(file.read_text(encoding="utf-8")).body]
    names = Counter(each.name for each in statements if isinstance(each, ast.ClassDef))
    assert [name for name, times in names.items() if times > 1] == []
