"""Judge many cases, and print the share of each outcome and the seeds that fail."""

# ruff: noqa: T201

from __future__ import annotations

import argparse
import gc
import time
from collections import Counter, defaultdict
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context
from typing import NamedTuple

from tests.judge.cases import draw_case
from tests.judge.showing import shrunk, with_verdicts
from tests.judge.verdicts import Outcome, Verdict, judge
from tests.judge.ways import WAYS

_SHOWN = 40


class Result(NamedTuple):
    seed: int
    kind: str
    verdicts: dict[str, Verdict]
    seconds: float


def _options(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.judge", description=__doc__)
    parser.add_argument("--cases", type=int, default=200, help="how many seeds to try")
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--jobs", type=int, default=1, help="how many processes share the work")
    parser.add_argument("--shards-every", type=int, default=1, metavar="N", help="run only every N-th case on shards")
    parser.add_argument("--only", metavar="PATTERN", help="judge the cases whose program, format or trouble has this")
    parser.add_argument("--without", metavar="PATTERN", help="leave out such cases")
    parser.add_argument("--show", type=int, metavar="SEED", help="print one case, with fewer rows if it fails")
    return parser.parse_args(arguments)


def _result(options: argparse.Namespace, seed: int) -> Result | None:
    began, case = time.process_time(), draw_case(seed)
    if (options.only and not case.mentions(options.only)) or (options.without and case.mentions(options.without)):
        return None
    ways = WAYS[:-1] if seed % options.shards_every else WAYS
    try:
        verdicts = judge(case, ways)
    except Exception as error:  # one such case must not cost a long run its other results
        verdicts = dict.fromkeys(ways, Verdict(Outcome.NOT_JUDGED, repr(error), "never"))
    return Result(seed, case.kind, verdicts, time.process_time() - began)


def _results(options: argparse.Namespace) -> list[Result]:
    seeds = range(options.seed, options.seed + options.cases)
    if options.jobs == 1:
        return [*filter(None, map(partial(_result, options), seeds))]
    with ProcessPoolExecutor(options.jobs, get_context("spawn"), gc.freeze) as pool:
        return [*filter(None, pool.map(partial(_result, options), seeds, chunksize=50))]


def _print_shares(title: str, counts: Counter[str]) -> None:
    print(f"{title}: {counts.total():,}")
    for name, count in counts.most_common():
        print(f"  {count / counts.total():8.2%} {count:7,}  {name}")


def _print_summary(results: list[Result]) -> None:
    for way in WAYS:
        for title, is_clean in (("clean", True), ("dirty", False)):
            chosen = [each for each in results if way in each.verdicts and (each.kind == "clean") == is_clean]
            _print_shares(f"{title} cases on {way}", Counter(each.verdicts[way].outcome.value for each in chosen))
    clean = [each for each in results if each.kind == "clean"]
    _print_shares("clean cases that really had columns", Counter(each.verdicts["columns"].columns for each in clean))
    by_trouble: dict[str, Counter[Outcome]] = defaultdict(Counter)
    for each in results:
        by_trouble[each.kind][each.verdicts["columns"].outcome] += 1
    print("on columns, by trouble:")
    for kind, counts in sorted(by_trouble.items()):
        print(f"  {kind}: {', '.join(f'{count} {outcome.name.lower()}' for outcome, count in counts.most_common())}")
    print(f"{1000 * sum(each.seconds for each in results) / max(len(results), 1):.0f} ms of processor time a case")


def _print_failures(results: list[Result]) -> int:
    failed = [each for each in results if not all(verdict.outcome.passes for verdict in each.verdicts.values())]
    for each in failed[:_SHOWN]:
        ways = [way for way, verdict in each.verdicts.items() if not verdict.outcome.passes]
        outcome, reason, _ = each.verdicts[ways[0]]
        print(f"seed {each.seed} ({each.kind}) on {', '.join(ways)}: {outcome.name}: {' '.join(reason.split()):.300}")
    print(f"{len(failed)} of {len(results):,} cases fail:", *(each.seed for each in failed))
    return len(failed)


def main(arguments: list[str] | None = None) -> int:
    options = _options(arguments)
    if options.show is not None:
        print(with_verdicts(shrunk(draw_case(options.show))))
        return 0
    results = _results(options)
    _print_summary(results)
    return 1 if _print_failures(results) else 0
