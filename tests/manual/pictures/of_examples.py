"""Take the pictures that show the output of a page's own examples."""

from functools import partial
from pathlib import Path

from tests.manual.blocks import PAGES, blocks_of
from tests.manual.pictures.saving import open_notebook, run, save

SECONDS = {"first-console": 20, "tutorial": 20, "tutorial-chart": 35, "backpressure": 20, "widgets": 15}
"""How long a live view works before its picture is taken."""


def take(blocks, lab):
    book = open_notebook(lab, [each.code for each in blocks])
    for cell, block in enumerate(blocks):
        run(book, cell)
        if block.picture:
            name = Path(block.picture).stem
            book.show(cell)
            book.page.wait_for_timeout(1000 * SECONDS.get(name, 5))  # the figures and lines need a past
            output = book.cell(cell).locator(".jp-OutputArea-executeResult .jp-OutputArea-output").last
            save(name, output)
    book.shut_down()


def _scenes():
    for page in PAGES:
        blocks = [each for each in blocks_of(page) if not each.is_excerpt]
        if names := tuple(Path(each.picture).stem for each in blocks if each.picture):
            yield names, partial(take, blocks)


SCENES = dict(_scenes())
