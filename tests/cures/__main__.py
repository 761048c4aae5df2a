"""Print how often advice is offered, and how often it helps: `python -m tests.cures [--cases N] [--seed N] [WORD]`."""

# ruff: noqa: T201 - printing is its job

from __future__ import annotations

import argparse
from statistics import median

from tests.cures.trials import CURABLE, INCURABLE, KINDS, Outcome, try_out

_COLUMNS = ("offered", "after s", "steady", "helped", "mended", "in the end", "verdict right")


def _row(outcomes: list[Outcome]) -> tuple[object, ...]:
    offered = [each.offered_at for each in outcomes if each.offered_at is not None]
    if not (tried := [each for each in outcomes if each.truths]):
        return (len(offered),)
    return (
        len(offered),
        round(median(offered)),
        sum(not each.changes_of_offer for each in tried),
        sum(each.truths[0] != "did not help" for each in tried),
        sum(each.truths[0] in ("cured", "moved") for each in tried),
        sum(each.is_mended for each in tried),
        sum(each.agrees for each in tried),
    )


def _is_notable(outcome: Outcome) -> bool:
    kind = KINDS[outcome.kind]
    if kind not in (*CURABLE, *INCURABLE):
        return outcome.offered_at is not None
    if not outcome.truths or not outcome.agrees or outcome.is_offered_again or outcome.changes_of_offer > 1:
        return True
    return kind in CURABLE and not outcome.is_mended


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("words", nargs="*", default=[""], help="only the kinds with one of these in their name")
    parser.add_argument("--cases", type=int, default=40, help="of each kind")
    parser.add_argument("--seed", type=int, default=0, help="of the first case")
    asked = parser.parse_args()
    print(f"{f'of {asked.cases} cases':18}", *(f"{column:>13}" for column in _COLUMNS))
    for kind in KINDS:
        if any(word in kind for word in asked.words):
            outcomes = [try_out(kind, asked.seed + number) for number in range(asked.cases)]
            print(f"{kind:18}", *(f"{cell:>13}" for cell in _row(outcomes)), flush=True)
            for outcome in filter(_is_notable, outcomes):
                print(f"    {outcome}")


if __name__ == "__main__":
    main()
