"""A plugin for `--part 3/7`, which runs the third of seven parts of the selected tests.

The tests of a file cost about the same, so they are dealt to the parts in turn. The file's name says which part gets
the first. So a test stays in its part on every machine, until its own file changes. A notebook is never divided.
"""

import re
from argparse import ArgumentTypeError
from collections import Counter
from pathlib import Path
from typing import NamedTuple
from zlib import crc32

import pytest


class Part(NamedTuple):
    number: int
    of: int

    def has(self, file: str, place_in_file: int = 0) -> bool:
        return (crc32(file.encode()) + place_in_file) % self.of == self.number - 1


def _parse(text: str) -> Part:
    found = re.fullmatch(r"([1-9][0-9]*)/([1-9][0-9]*)", text)
    if not found or int(found[1]) > int(found[2]):
        raise ArgumentTypeError(f"{text!r} is not a part; give K/N with K from 1 to N, such as 3/7")
    return Part(int(found[1]), int(found[2]))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", type=_parse, metavar="K/N", help="run the K-th of N parts of the selected tests")
    said = "like --part, but deal out whole files of the given folders, which is faster for many cheap tests"
    parser.addoption("--part-of-files", type=_parse, metavar="K/N", help=said)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    part = config.getoption("part_of_files")
    if part is None or collection_path.is_dir():
        return None
    file = collection_path.relative_to(config.rootpath).as_posix()
    return None if part.has(file) else True  # False would overrule --ignore


@pytest.hookimpl(trylast=True)  # after -m and -k
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    part = config.getoption("part")
    if part is None:
        return
    dealt = Counter[str]()
    others = set()
    # pytest's own order depends on the other files, if they share a fixture with parameters.
    for item in sorted(items, key=lambda item: item.name):
        file = item.nodeid.partition("::")[0]
        if not part.has(file, dealt[file]):
            others.add(item)
        if not file.endswith(".ipynb"):
            dealt[file] += 1
    config.hook.pytest_deselected(items=[item for item in items if item in others])
    items[:] = [item for item in items if item not in others]
