"""The command: find out what has changed, write the choice of tests into a file, and say what it is."""

# ruff: noqa: T201 - printing is its job

from __future__ import annotations

import argparse
import shlex
import sys
import textwrap
from pathlib import Path

from tests.suites.areas import CORE, ROOT
from tests.suites.changed.choice import Choice
from tests.suites.changed.history import base_of, changed_since, commit_of


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("bash tests/run changed", description="Run the tests that a change needs.")
    parser.add_argument("--into", type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("paths", nargs="*", metavar="PATH", help="assume that these have changed, and do not ask git")
    parser.add_argument("--since", metavar="COMMIT", help="compare with this commit")
    parser.add_argument("--draw", metavar="TEXT", help="draw the other cases by this text (the newest commit)")
    parser.add_argument("--dry-run", action="store_true", help="print the choice, and run nothing")
    return parser


def _from_root(path: str) -> str:
    found = (ROOT / path).resolve()
    if not found.exists() or ROOT not in found.parents:
        sys.exit(f"tests/run: the project has no '{path}'. Give paths from its root, such as {CORE}.")
    return found.relative_to(ROOT).as_posix()


def _files_in(paths: list[str]) -> list[str]:
    below = [file for path in paths for file in (ROOT / path).rglob("*.py")]
    return [*paths, *(file.relative_to(ROOT).as_posix() for file in below)]


def _changes(paths: list[str], since: str | None) -> tuple[list[str], list[str], str]:
    """Return the changed files, the arguments that give them again, and a sentence about them."""
    if paths and since:
        sys.exit("tests/run: give paths or --since, but not both.")
    if paths:
        paths = [*map(_from_root, paths)]
        return _files_in(paths), paths, f"Assuming a change of {', '.join(paths)}."
    base = commit_of(ROOT, since) if since else base_of(ROOT)
    if since and not base:
        sys.exit(f"tests/run: git has no commit '{since}'. Fetch it, or leave --since out.")
    if not base:
        return [CORE], [CORE], f"There is no history to compare with. Assuming a change of {CORE}."
    changed = changed_since(ROOT, base)
    return changed, ["--since", base], f"Changed files since {base}: {len(changed)}."


def _description(choice: Choice) -> list[str]:
    beyond = ", ".join(choice.beyond_the_limit)
    too_wide = f"The change is too wide to run these in full too, so run `bash tests/run systems`: {beyond}."
    return [
        f"In full: {', '.join(choice.whole) or 'nothing'}.",
        *([too_wide] if beyond else []),
        f"A few cases of each function: the remaining tests. Of the slow groups, it is the turn of {choice.turn}.",
        f"Left out, except what runs in full: {'; '.join(choice.resting) or 'nothing'}.",
        "Left to `bash tests/run`: the quick tests.",
    ]


def main() -> None:
    options = _parser().parse_args()
    changed, arguments, sentence = _changes(options.paths, options.since)
    choice = Choice.of(changed, options.draw or commit_of(ROOT, "HEAD") or "0")
    if not options.dry_run:
        choice.write(options.into)
    for line in [sentence, *_description(choice)]:
        print(textwrap.fill(line, 120, subsequent_indent="    ", break_on_hyphens=False))
    print(f"To repeat this choice: bash tests/run changed {shlex.join([*arguments, '--draw', choice.draw])}")


if __name__ == "__main__":
    main()
