"""`python -m tests.random_graphs` tries more seeds, or shows one. It exits with 1 if a case is wrong."""

import logging
import sys
from argparse import ArgumentParser

from tests.random_graphs.trial import SCALES, WAYS, Trial


def main(arguments: list[str]) -> int:
    parser = ArgumentParser("python -m tests.random_graphs", description="Hold random graphs to plain Python.")
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--cases", type=int, default=100)
    parser.add_argument("--scale", choices=SCALES, default="tiny", help="tiny thresholds, or large inputs")
    parser.add_argument("--way", choices=WAYS, default="counted", help="one loop with that clock, or shards")
    parser.add_argument("--show", type=int, metavar="SEED", help="print one case with its operations")
    options = parser.parse_args(arguments)
    if options.show is not None:
        return _show(Trial(options.show, options.scale, options.way))
    seeds = range(options.seed, options.seed + options.cases)
    wrong = sum(_is_wrong(Trial(seed, options.scale, options.way)) for seed in seeds)
    _say(f"{wrong} of {len(seeds)} cases are wrong.")
    return 1 if wrong else 0


def _show(trial: Trial) -> int:
    try:
        problems = trial.problems()
    finally:
        _say(*trial.log)
    _say(*problems or ["The results are right."])
    return 1 if problems else 0


def _is_wrong(trial: Trial) -> bool:
    try:
        problems = trial.problems()
    except Exception as error:
        problems = [repr(error)]
    if problems:
        _say(trial.command, *(f"    {problem:.400}" for problem in problems))
    return bool(problems)


def _say(*lines: str) -> None:
    print(*lines, sep="\n", flush=True)  # noqa: T201 - it is a command


if __name__ == "__main__":
    logging.disable()  # the runs would log each planned refusal and outage
    sys.exit(main(sys.argv[1:]))
