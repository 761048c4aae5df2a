"""Which tests a change gets."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Collection
from dataclasses import asdict, dataclass, field
from pathlib import Path

from tests.suites.areas import ROOT, is_under, tests_of

_RUNBOOKS = sorted(f"notebooks/runbooks/{path.name}" for path in ROOT.glob("notebooks/runbooks/*.ipynb"))
TURNS = {
    "the first half of the runbooks": _RUNBOOKS[: len(_RUNBOOKS) // 2],
    "the second half of the runbooks": _RUNBOOKS[len(_RUNBOOKS) // 2 :],
    "the drills of services and clusters": [
        "tests/cluster/coordinator/test_procedures.py",
        "tests/cluster/hosts",
        "tests/cluster/test_chaos.py",
        "tests/systems/kills",
        "tests/systems/life",
        "tests/troubles",
    ],
    "the drills of signals and outages": [
        "tests/cli/service",
        "tests/cluster/coordinator/test_standby.py",
        "tests/connectors/sql/test_failover.py",
        "tests/http/client/test_outages.py",
        "tests/journeys",
        "tests/notebooks/test_runbook_branches.py",
        "tests/notebooks/test_runbooks.py",
        "tests/runbooks/diagnose",
        "tests/state/stores/test_postgres_faults.py",
    ],
    "the brokers": ["tests/systems/kafka", "tests/systems/mqtt", "tests/systems/redis"],
    "the course's site and Colab": ["tests/browser/lite", "tests/cli/course", "tests/colab"],
    "the manual's site and the tools": [
        "tests/cli/bundle",
        "tests/cli/commands/test_headless.py",
        "tests/cli/commands/test_quickstart_lab.py",
        "tests/suites",
        "tests/test_quickstart_script.py",
        "tests/test_reference.py",
    ],
}
"""One of these has its turn, unless only pages have changed. The others run as far as they belong to the change."""
MOST_IN_FULL = 8
"""So many folders and files of tests run in full, so that a change all over the package does not take hours."""


@dataclass(frozen=True)
class Choice:
    """The tests in `whole` run in full. `draw` decides whose turn it is, and which cases of the other tests run."""

    draw: str
    whole: list[str]
    is_only_pages: bool = False
    beyond_the_limit: list[str] = field(default_factory=list)
    """These belong to the change too, but were not drawn. They run like the tests of unchanged code."""

    @classmethod
    def of(cls, changed: Collection[str], draw: str) -> Choice:
        tests = {test for path in changed for test in tests_of(path)}
        drawn = sorted((test for test in tests if not is_under(test, tests - {test})), key=cls(draw, []).lot)
        is_only_pages = bool(changed) and all(path.endswith(".md") for path in changed)
        return cls(draw, sorted(drawn[:MOST_IN_FULL]), is_only_pages, sorted(drawn[MOST_IN_FULL:]))

    @classmethod
    def read(cls, file: Path) -> Choice:
        return cls(**json.loads(file.read_bytes()))

    def write(self, file: Path) -> None:
        file.write_text(json.dumps(asdict(self)))

    def lot(self, name: str) -> bytes:
        """Return the place of a name in this draw. It is the same on every machine."""
        return hashlib.sha256(f"{self.draw} {name}".encode()).digest()

    @property
    def turn(self) -> str:
        return "none" if self.is_only_pages else min(TURNS, key=self.lot)

    @property
    def resting(self) -> dict[str, list[str]]:
        """The groups that are left out, unless a test of theirs is in `whole`."""
        others = {name: [path for path in paths if not is_under(path, self.whole)] for name, paths in TURNS.items()}
        return {name: paths for name, paths in others.items() if paths and name != self.turn}
