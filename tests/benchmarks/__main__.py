"""Measure everything and print a table. End with 1 if a bar is not met, or with --against if something got worse."""

from __future__ import annotations

import argparse
import json
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.benchmarks import against, groups
from tests.benchmarks.report import QUICK, REPOSITORY, Result, as_json, show, table


def main(arguments: Sequence[str] | None = None, repository: Path = REPOSITORY) -> int:
    """Measure what was asked for."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks", description=__doc__)
    parser.add_argument("--only", action="append", choices=groups.NAMES, help="measure this; can be given again")
    parser.add_argument("--rounds", type=int, default=5, help="interleaved runs of which the median counts")
    parser.add_argument("--quick", action="store_true", help="shorter runs, smaller inputs, and no heap of the browser")
    parser.add_argument("--against", metavar="COMMIT", help="compare with this commit's package, and not with peers")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the numbers there as well")
    asked = parser.parse_args(arguments)
    if asked.rounds < 1:
        parser.error(f"--rounds must be at least 1, not {asked.rounds}")
    if asked.quick:
        os.environ[QUICK] = "1"
    names = asked.only or groups.NAMES
    if asked.against is None:
        return _measure(names, asked.rounds, asked.json)
    with TemporaryDirectory() as folder:
        try:
            against.check_out(repository, asked.against, Path(folder))
        except ValueError as error:
            parser.error(str(error))
        show(against.heading(asked.against))
        return _compare(names, asked.rounds, asked.json, Path(folder), repository)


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


def _compare(names: Sequence[str], rounds: int, file: Path | None, before: Path, now: Path) -> int:
    done: list[against.Comparison] = []
    for name in names:
        done.append(against.compare(name, rounds, before, now))
        show(done[-1].table())
        if file:
            file.write_text(json.dumps([each.as_dict() for each in done], indent=1) + "\n")
    show(against.summary(done))
    return 1 if any(each.has_loss or "now" in each.errors for each in done) else 0


if __name__ == "__main__":
    sys.exit(main())
