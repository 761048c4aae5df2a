"""Skip a lesson's optional cell where a package is missing, as pandas may be in a browser.

Such a cell has the tag `optional`, and no exercise or later cell needs it:

    if available("pandas"):
        display(run["out"].to_pandas())
"""

from __future__ import annotations

from importlib import import_module


def available(*packages: str) -> bool:
    """Return whether all these packages can be imported. If not, print one line that says why the cell is skipped."""
    for package in packages:
        try:
            import_module(package)
        except ImportError as error:
            problem = "is not installed" if error.name == package else "fails to import"
            print(f"This optional cell is skipped, because {package} {problem} here.")  # noqa: T201 - the cell's output
            return False
    return True
