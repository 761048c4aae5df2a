"""Measure everything and print a table. End with 1 if a bar is not met, or with --against if something got worse."""

from __future__ import annotations

import argparse
import json
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.benchmarks import groups
from tests.benchmarks.comparison import against
from tests.benchmarks.report import QUICK, REPOSITORY, Result, as_json, show, table


def main(arguments: Sequence[str] | None = None, repository: Path = REPOSITORY) -> int:
    """Measure what was asked for."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks", description=__doc__)
    parser.add_argument("--only", action="append", metavar="NAME", help="measure this; can be given again")
    parser.add_argument("--rounds", type=int, help="interleaved runs of which the median counts (default: 5)")
    parser.add_argument("--quick", action="store_true", help="shorter runs, smaller inputs, and no heap of the browser")
    parser.add_argument("--against", metavar="COMMIT", help="compare the README's figures with this commit's package")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the numbers there as well")
    asked = parser.parse_args(arguments)
    known = groups.NAMES if asked.against is None else [case.name for case in against.CASES]
    names = asked.only or known
    if unknown := [name for name in names if name not in known]:
        parser.error(f"--only needs one of {', '.join(known)}, not {unknown[0]!r}")
    if asked.rounds is not None and asked.rounds < 1:
        parser.error(f"--rounds must be at least 1, not {asked.rounds}")
    if asked.against is None:
        if asked.quick:
            os.environ[QUICK] = "1"
        return _measure(names, asked.rounds or 5, asked.json)
    if asked.quick or asked.rounds:
        parser.error("--against chooses its own sizes and rounds; leave out --quick and --rounds")
    with TemporaryDirectory() as folder:
        try:
            against.check_out(repository, asked.against, Path(folder))
        except ValueError as error:
            parser.error(str(error))
        return _compare(names, asked.json, Path(folder))


def _measure(names: Sequence[str], rounds: int, file: Path | None) -> int:
    results: list[Result] = []
    for name in names:
        found = groups.measure(name, rounds)
        show(table(found))
        results += found
    if file:
        file.write_text(as_json(results) + "\n")
    missed = sum(result.met is False for result in results)
    show(f"\n{sum(result.met is True for result in results)} bars met, {missed} not met")
    return 1 if missed else 0


def _compare(names: Sequence[str], file: Path | None, folder: Path) -> int:
    rows = against.compare([case for case in against.CASES if case.name in names], folder)
    show(table(rows))
    if file:
        file.write_text(json.dumps([row.as_dict() for row in rows], indent=1) + "\n")
    return 1 if any(row.is_bad for row in rows) else 0


if __name__ == "__main__":
    sys.exit(main())
