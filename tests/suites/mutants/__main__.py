"""The command: draw the bugs, measure which tests reach them, try them, and report the survivors."""

# ruff: noqa: T201 - printing is its job

import argparse
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

from tests.suites.areas import file_of, tests_of
from tests.suites.mutants.bugs import Bug, bugs_in, sample
from tests.suites.mutants.reach import Reach

_MARKS = "not long and not browser"
_NOT_COPIED = shutil.ignore_patterns(".git", ".venv", ".*_cache", "node_modules", "build", "artifacts")
_KEPT = Path("build/mutants")
_SURVIVORS = _KEPT / "survivors.txt"
_CAUGHT = _KEPT / "caught.txt"


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("bash tests/run mutants", description="Find bugs that no test would catch.")
    add = parser.add_argument
    add("paths", nargs="+", metavar="PATH", help="a folder, a file, FILE:LINE or FILE:FIRST-LAST")
    add("--count", type=int, default=20, help="how many bugs to plant (20)")
    add("--seed", type=int, default=0, help="another seed draws another sample (0)")
    add("--tests", nargs="+", metavar="PATH", help="where to look for tests (those that belong to the code)")
    add("--seconds", type=float, default=60, help="how many seconds of tests a bug gets at most (60)")
    add("--again", type=Path, metavar="REPORT", help="try the bugs that an earlier report lists, instead of a sample")
    add("--processes", type=int, default=2, help="how many bugs to try at once (2)")
    return parser


def _python_files(path: str, pattern: str) -> list[str]:
    """Return the files at or under a path, as the project's root names them."""
    found = Path(path).resolve()
    if not found.exists() or not found.is_relative_to(Path.cwd()):
        sys.exit(f"tests/run: the project has no '{path}'. Give a path from its root.")
    files = sorted(found.rglob(pattern)) if found.is_dir() else [found]
    return [file.relative_to(Path.cwd()).as_posix() for file in files if file.suffix == ".py"]


def _possible_bugs(paths: Sequence[str]) -> list[Bug]:
    bugs = {}
    for given in paths:
        path, first, last = re.fullmatch(r"(.*?)(?::(\d+)(?:-(\d+))?)?", given).groups()
        lines = range(int(first or 1), int(last or first or sys.maxsize - 1) + 1)
        for file in _python_files(path, "*.py"):
            bugs |= {bug.name: bug for bug in bugs_in(file, Path(file).read_bytes()) if bug.line in lines}
    if not bugs:
        sys.exit(f"tests/run: no bug fits into {' '.join(paths)}. Bugs are planted only inside Python functions.")
    return [*bugs.values()]


def _listed_in(report: Path, possible: list[Bug]) -> list[Bug]:
    if not report.is_file():
        sys.exit(f"tests/run: there is no report '{report}'. The last one is {_SURVIVORS}.")
    names = set(re.findall(r"\[([0-9a-f]{10})\]", report.read_text(encoding="utf-8")))
    bugs = [bug for bug in possible if bug.name in names]
    if not bugs:
        sys.exit(f"tests/run: {report} lists no bug of these paths. Give the paths of the run that has written it.")
    if len(bugs) < len(names):
        print(f"Leaving out {len(names) - len(bugs)} of {report}: they are in other paths, or their code has changed.")
    return bugs


@contextmanager
def _pytest_in(copy: Path, *arguments: str, **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Start pytest in a copy, with its own folder for temporary files. All its processes import the copy."""
    temporary = copy.with_name(f"{copy.name}t")  # short, because the path of a socket must be
    temporary.mkdir(exist_ok=True)
    environ = os.environ | {"PYTHONPATH": str(copy), "TMPDIR": str(temporary)}
    command = [sys.executable, "-m", "pytest", "-q", "--tb=no", "-m", _MARKS, f"--basetemp={temporary}/p", *arguments]
    with subprocess.Popen(command, cwd=copy, env=environ, stdin=subprocess.DEVNULL, **options) as process:
        try:
            yield process
        finally:
            process.send_signal(signal.SIGINT)


def _measure(copy: Path, sources: list[str], test_files: list[str], processes: int) -> Reach:
    folder = (_KEPT / "reach").resolve()
    folder.mkdir(parents=True, exist_ok=True)
    reach = Reach(folder, copy, sources)
    if missing := [file for file in test_files if not reach.load(file)]:
        print(f"Measuring which lines the tests of {len(missing)} files reach. {_KEPT} keeps that.", flush=True)
        options = ["-p", "tests.suites.mutants.reach", f"--reach-into={folder}", *(f"--reach-of={s}" for s in sources)]
        if min(processes, len(missing)) > 1:
            options += ["-n", str(processes), "--dist", "loadfile"]
        with _pytest_in(copy, *options, *missing) as process:
            if process.wait() not in (0, 1, 5):  # passed, failed, or there are no tests
                sys.exit("tests/run: pytest could not run the tests, and says why above.")
        for file in missing:
            reach.load(file)
    return reach


def _try(copies: list[Path], bugs: list[Bug], reach: Reach, seconds: float) -> Iterator[dict[str, Any]]:
    """Yield the result of each bug, as it comes."""
    test_files = sorted({file_of(test) for bug in bugs for test in reach.tests_for(bug)})
    plan, results, log = (copies[0].with_name(name) for name in ("plan", "results", "log"))
    kept = str((_KEPT / "reach").resolve())
    plan.write_text(
        json.dumps({"bugs": [*map(asdict, bugs)], "reach": kept, "test_files": test_files, "seconds": seconds})
    )
    results.touch()
    with ExitStack() as stack:
        lines, output = stack.enter_context(results.open()), stack.enter_context(log.open("w"))
        arguments = ["-p", "tests.suites.mutants.trials", f"--trials={plan}", *test_files]
        running = [stack.enter_context(_pytest_in(c, *arguments, stdout=output, stderr=output)) for c in copies]
        for process in running:
            while process.poll() is None:
                with suppress(subprocess.TimeoutExpired):
                    process.wait(1)
                yield from map(json.loads, lines.readlines())
        yield from map(json.loads, lines.readlines())
    if any(process.returncode for process in running):
        sys.exit(f"{log.read_text()[-3000:]}\ntests/run: pytest could not try the bugs, and says why above.")


def _survivor(bug: Bug, passed: int, reaching: int) -> str:
    if not reaching:
        return f"{bug}: none of the searched tests reaches it, except perhaps in another process"
    if passed < reaching:
        return f"{bug}: {passed} of the {reaching} tests that reach it have passed; --seconds can allow more"
    return f"{bug}: all tests that reach it have passed ({reaching})"


def _run(bugs: list[Bug], sources: list[str], test_files: list[str], options: argparse.Namespace) -> None:
    by_name = {bug.name: bug for bug in bugs}
    # A bug is listed until it is caught, so that `--again` continues an interrupted run.
    survivors = {bug: f"{bug}: not tried yet" for bug in sorted(bugs, key=_place)}

    def write_survivors() -> None:
        _SURVIVORS.write_text("".join(f"{line}\n" for line in survivors.values()), "utf-8")

    def note_survivor(bug: Bug, passed: int, reaching: int) -> None:
        survivors[bug] = _survivor(bug, passed, reaching)
        print(survivors[bug], flush=True)
        write_survivors()

    with tempfile.TemporaryDirectory(prefix="bugs", ignore_cleanup_errors=True) as scratch:
        Path(scratch).chmod(0o755)  # PostgreSQL runs as another user if we are root
        copies = [Path(scratch, str(number)).resolve() for number in range(options.processes)]
        shutil.copytree(Path.cwd(), copies[0], ignore=_NOT_COPIED, symlinks=True)
        reach = _measure(copies[0], sources, test_files, options.processes)
        if reach.failing:
            print(f"{len(reach.failing)} tests fail without a bug, and are left out. One is {reach.failing[0]}")
        for copy in copies[1:]:
            shutil.copytree(copies[0], copy, symlinks=True)
        write_survivors()
        reached = []
        for bug in [*survivors]:
            if reach.tests_for(bug):
                reached.append(bug)
            else:
                note_survivor(bug, 0, 0)
        with _CAUGHT.open("w", encoding="utf-8", buffering=1) as caught:
            for result in _try(copies, reached, reach, options.seconds) if reached else ():
                bug = by_name[result["name"]]
                for test in result["broken"]:
                    print(f"{test} fails in a fork even without a bug, and is left out. See tests/README.md.")
                if result["caught_by"]:
                    print(f"{bug}: {result['caught_by']}", file=caught)
                    del survivors[bug]
                    write_survivors()
                else:
                    note_survivor(bug, result["passed"], result["reaching"])
    print(f"The tests have caught {len(bugs) - len(survivors)} of {len(bugs)} bugs. {_CAUGHT} names these.")
    if survivors:
        print(f"A survivor needs a test, unless it changes no behaviour. Add `--again {_SURVIVORS}` to try them again.")


def _place(bug: Bug) -> tuple[str, int]:
    return bug.file, bug.line


def main() -> None:
    options = _parser().parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # either signal removes the copies
    if min(options.count, options.processes) < 1 or options.seconds <= 0:
        sys.exit("tests/run: --count, --processes and --seconds must be above 0.")
    possible = _possible_bugs(options.paths)
    sources = sorted({bug.file for bug in possible})
    folders = options.tests or sorted({tests for source in sources for tests in tests_of(source)})
    test_files = sorted({file for folder in folders for file in _python_files(folder, "test_*.py")})
    test_files = [file for file in test_files if not file.startswith("tests/browser/")]
    if options.again:
        bugs = _listed_in(options.again, possible)
    else:
        bugs = sample(possible, options.count, options.seed)
        print(f"Seed {options.seed} has drawn {len(bugs)} of {len(possible)} possible bugs.")
    try:
        _run(bugs, sources, test_files, options)
    except KeyboardInterrupt:
        sys.exit(f"tests/run: interrupted. If bugs were tried, {_SURVIVORS} has the survivors and the untried ones.")


if __name__ == "__main__":
    main()
