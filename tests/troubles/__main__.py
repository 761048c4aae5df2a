"""Print which alerts each cause fires: `python -m tests.troubles [--jobs N] [WORD]`."""

# ruff: noqa: T201 - printing is its job

from __future__ import annotations

import argparse
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor

from tests.troubles.causes import CAUSES
from tests.troubles.evaluator import firing_in
from tests.troubles.expected import mistakes
from tests.troubles.trials import cases


def judge(cause: str) -> tuple[int, Counter[str], dict[str, list[str]]]:
    """Return the number of trials of a cause, in how many of them each alert fires, and the mistakes by case."""
    trials = [case.run() for case in cases() if case.cause == cause]
    found = firing_in(trials)
    wrong = {str(trial.case): list(mistakes(trial, firing)) for trial, firing in zip(trials, found, strict=True)}
    fired = Counter(alert for firing in found for alert in firing)
    return len(trials), fired, {case: said for case, said in wrong.items() if said}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("word", nargs="?", default="", help="only the causes with this in their name")
    parser.add_argument("--jobs", type=int, default=2, help="how many processes share the work")
    asked = parser.parse_args()
    causes = [name for name in CAUSES if asked.word in name]
    counts = Counter[str]()
    print(f"{'cause':34}right  alerts, and in how many trials they fire")
    with ProcessPoolExecutor(asked.jobs) as pool:
        for cause, (trials, fired, wrong) in zip(causes, pool.map(judge, causes), strict=True):
            alerts = ", ".join(f"{alert} {number}" for alert, number in fired.most_common())
            print(f"{cause:34}{trials - len(wrong)}/{trials}    {alerts or 'none'}", flush=True)
            for case, said in wrong.items():
                print(f"    WRONG: {case}: {'; '.join(said)}")
            kind = "healthy" if CAUSES[cause].is_healthy else "troubled"
            counts.update({kind: trials, "wrong": len(wrong)})
    print(f"{counts['troubled']} troubled and {counts['healthy']} healthy trials, of which {counts['wrong']} are wrong")
    return int(counts["wrong"] > 0)


if __name__ == "__main__":
    sys.exit(main())
