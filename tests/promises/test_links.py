"""Every link into the manual that a notebook, message or alert of an earlier commit has used still leads somewhere.

Never remove a line of `links.txt`. To reword a heading, put `<a id="old-anchor"></a>` before it. To move a page, leave
a signpost such as `docs/time.md`.
"""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
LINKS = Path(__file__).with_name("links.txt").read_text(encoding="utf-8").split()


def heading_anchors(text: str) -> set[str]:
    return {re.sub(r"[^\w\- ]", "", each.lower()).replace(" ", "-") for each in re.findall(r"(?m)^#+ (.*)", text)}


def leads_somewhere(link: str, folder: Path) -> bool:
    name, _, anchor = link.partition("#")
    page = folder / name
    if not page.is_file():
        return False
    text = re.sub(r"```.*?```", "", page.read_text(encoding="utf-8"), flags=re.DOTALL)
    if moved := re.match(r"Moved to \[.*?\]\((.*?)\)", text):
        return leads_somewhere(f"{moved[1]}#{anchor}", page.parent)
    return anchor in ["", *heading_anchors(text), *re.findall(r'<a id="([^"]+)"></a>', text)]


def test_every_old_link_leads_to_its_page_and_anchor() -> None:
    assert [link for link in LINKS if not leads_somewhere(link, ROOT)] == []


def test_a_missing_page_or_anchor_is_noticed() -> None:
    broken = ["docs/gone.md", "docs/failures.md#gone", "docs/time.md#gone"]
    assert [link for link in broken if leads_somewhere(link, ROOT)] == []
