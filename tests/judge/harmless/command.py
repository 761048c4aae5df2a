"""Make harmless changes to many programs, and print the outcomes by kind of change and the seeds that fail."""

# ruff: noqa: T201 - it is a command

from __future__ import annotations

import argparse
import re
import time
from collections import Counter
from difflib import ndiff
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.judge.harmless.changes import CHANGES
from tests.judge.harmless.drawing import draw_program
from tests.judge.harmless.verdicts import CHANGES_OF_A_CASE, Outcome, judge


def _options(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.judge.harmless", description=__doc__)
    parser.add_argument("--cases", type=int, default=200, help="how many seeds to try")
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--changes", nargs="+", choices=CHANGES, default=[*CHANGES], help="draw only these kinds")
    parser.add_argument("--each", type=int, default=CHANGES_OF_A_CASE, help="how many kinds to try on each program")
    parser.add_argument("--only", metavar="PATTERN", default="", help="judge the programs whose text has this")
    parser.add_argument("--show", type=int, metavar="SEED", help="print one program, and what each change does to it")
    return parser.parse_args(arguments)


def _show(seed: int, kinds: list[str]) -> bool:
    program = draw_program(seed)
    print(f"# Seed {seed}: {program.family}")
    if program.family.startswith("question"):
        print(f"# `python -m tests.judge --show {seed}` has its tables.")
    else:
        with TemporaryDirectory() as folder:
            [(name, saved)] = program.save(Path(folder)).items()
            print(f"# {name}:", repr(saved.read_text(encoding="utf-8") if isinstance(saved, Path) else saved))
    print(*program.lines(), sep="\n")
    verdicts = judge(seed, kinds, len(kinds))
    for kind, (outcome, reason, changed) in sorted(verdicts.items()):
        print(f"\n# {kind}: {outcome.value}")
        if outcome is not Outcome.SAME:
            print(*(line for line in ndiff(program.lines(), changed.lines()) if line[0] in "+-"), reason, sep="\n")
    return all(verdict.outcome.passes for verdict in verdicts.values())


def _is_wanted(seed: int, pattern: str) -> bool:
    if not pattern:
        return True
    program = draw_program(seed)
    return bool(re.search(pattern, "\n".join([program.family, *program.lines()])))


def _judge_all(options: argparse.Namespace) -> bool:
    began, counts, failed = time.process_time(), Counter(), set()
    seeds = [seed for seed in range(options.seed, options.seed + options.cases) if _is_wanted(seed, options.only)]
    for seed in seeds:
        try:
            verdicts = judge(seed, options.changes, options.each)
        except Exception as error:  # one such case must not cost a long run its other results
            print(f"seed {seed} is NOT JUDGED: {error!r}")
            failed.add(seed)
            continue
        for kind, (outcome, reason, changed) in verdicts.items():
            counts[kind, outcome] += 1
            if not outcome.passes:
                print(f"seed {seed} ({changed.family}), {kind}: {' '.join(reason.split()):.240}", flush=True)
                failed.add(seed)
    print(f"\n{'':16}", *(f"{outcome.name.lower():>9}" for outcome in Outcome))
    for kind in options.changes:
        print(f"{kind:16}", *(f"{counts[kind, outcome]:9,}" for outcome in Outcome))
    print("", *(f"{outcome.name.lower()}: {outcome.value}" for outcome in [*Outcome][1:]), sep="\n")
    print(f"\n{len(failed)} of {len(seeds):,} cases fail; {time.process_time() - began:.0f} s of processor time")
    return not failed


def main(arguments: list[str] | None = None) -> int:
    options = _options(arguments)
    passes = _judge_all(options) if options.show is None else _show(options.show, options.changes)
    return 0 if passes else 1
