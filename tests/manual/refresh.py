"""Run the examples of pages, and write their real outputs below them.

python -m tests.manual.refresh docs/explore/joins.md
"""

import sys
from pathlib import Path
from textwrap import indent

from tests.manual.blocks import BLOCK, ROOT, blocks_of
from tests.manual.cells import fits, outputs_of


def refreshed(page):
    """Return the text of a page with the present outputs. One that still fits stays as it is written."""
    blocks = blocks_of(page)
    shown, in_turn = outputs_of(blocks), iter(blocks)

    def with_output(found):
        block = next(in_turn)
        if block.is_excerpt or fits(block.output, shown[block]):
            return found[0]
        output = f"\n\n```output\n{shown[block]}\n```" if shown[block] else ""
        return found["source"] + indent(output, found["indent"])

    return BLOCK.sub(with_output, (ROOT / page).read_text(encoding="utf-8"))


if __name__ == "__main__":
    for path in [Path(name).resolve() for name in sys.argv[1:]] or sys.exit(__doc__):
        path.write_text(refreshed(str(path)), encoding="utf-8")
