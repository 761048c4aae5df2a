"""Ask git which files have changed."""

from __future__ import annotations

import subprocess
from pathlib import Path

RECENT_HOURS = 4
"""On main, the commits count that are at most so much older than the newest."""
_LOCK = "tests/locked.txt"


def git(root: Path, *arguments: str) -> str | None:
    """Return what git prints; None if it fails, or is not installed."""
    try:
        ended = subprocess.run(["git", *arguments], cwd=root, capture_output=True, encoding="utf-8")
    except FileNotFoundError:
        return None
    return None if ended.returncode else ended.stdout.strip()


def commit_of(root: Path, revision: str) -> str | None:
    """Return the short name of a commit; None if this project's own repository does not have it."""
    if not (root / ".git").exists():  # an unpacked archive may lie inside another repository
        return None
    return git(root, "rev-parse", "--verify", "--quiet", "--short=10", "--end-of-options", f"{revision}^{{commit}}")


def base_of(root: Path) -> str | None:
    """Return the commit to compare with: the merge base of main, or on main the one before the recent commits."""
    head = commit_of(root, "HEAD")
    if head is None:
        return None
    found = (git(root, "merge-base", "HEAD", main) for main in ("main", "origin/main"))
    bases = [commit_of(root, base) for base in found if base]
    for base in bases:
        if base != head:
            return base
    is_new_branch = bases and git(root, "branch", "--show-current") not in ("main", "")
    if is_new_branch:
        return head
    recent = int(git(root, "log", "-1", "--format=%ct")) - RECENT_HOURS * 3600
    older = git(root, "rev-list", "-1", "--first-parent", f"--min-age={recent}", "HEAD")
    return commit_of(root, older) if older else None


def changed_since(root: Path, base: str) -> list[str]:
    """Return the files that differ from a commit, also uncommitted, new and deleted ones. A moved file counts twice.

    The lock does not count if it has only gained packages, because the other tests have the same versions as before.
    """
    known = git(root, "diff", "--name-only", "--no-renames", "-z", base, "--")
    new = git(root, "ls-files", "--others", "--exclude-standard", "-z")
    if known is None or new is None:
        raise RuntimeError(f"git cannot compare with {base}; `git diff {base}` says why")
    removed_lines = (git(root, "diff", "--numstat", base, "--", _LOCK) or "").split()[1:2]
    unchanged = {"", _LOCK} if removed_lines == ["0"] else {""}
    return sorted({*known.split("\0"), *new.split("\0")} - unchanged)
