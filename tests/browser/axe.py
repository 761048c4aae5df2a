"""Check a part of a page with axe-core, which finds what keeps people with disabilities from using it."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from playwright.sync_api import Page

_AXE = Path(__file__).parents[2] / "frontend" / "node_modules" / "axe-core" / "axe.min.js"
_RUN = """async ([selector, options]) => (await axe.run(selector, options)).violations.flatMap(
    ({ id, nodes }) => nodes.map(node => `${id}: ${node.html.slice(0, 200)}: ${node.failureSummary}`))"""
# By default axe also copies every style sheet of the page, which only a rule that is turned off would read.
_OPTIONS = {"resultTypes": ["violations"], "preload": {"assets": ["media"]}}


def findings(page: Page, selector: str = ".sw-console") -> list[str]:
    """Return a line for each element in `selector` that breaks a rule."""
    if not page.evaluate("() => 'axe' in globalThis"):
        page.add_script_tag(path=_AXE)
    found: list[str] = page.evaluate(_RUN, [selector, _OPTIONS])
    return found
