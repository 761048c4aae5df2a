"""Save a part of a web page as a small picture of the manual."""

from io import BytesIO

from PIL import Image

from tests.manual.blocks import ROOT

FOLDER = ROOT / "docs/pictures"
WINDOW = {"viewport": {"width": 1400, "height": 2400}, "device_scale_factor": 1.5}


def open_notebook(lab, cells):
    """Open a notebook whose outputs are as wide as the manual's text."""
    book = lab.open(cells, **WINDOW)
    book.page.add_style_tag(content=".jp-OutputArea-child { width: 920px !important }")
    return book


def run(book, cell):
    book.run(cell, timeout=300)
    errors = [each["evalue"] for each in book.outputs(cell) if each["output_type"] == "error"]
    assert not errors, errors


def save(name, element, down_to=None):
    """Save an element, or its upper part down to the end of another."""
    element.page.mouse.move(0, 0)
    element.scroll_into_view_if_needed()
    box, end = element.bounding_box(), (down_to or element).bounding_box()
    shot = element.page.screenshot(clip={**box, "height": end["y"] + end["height"] + 1 - box["y"]})
    # With a palette it has a third of the size, and the package ships these files.
    small = Image.open(BytesIO(shot)).convert("RGB").quantize(method=Image.Quantize.MAXCOVERAGE, kmeans=100)
    small.save(FOLDER / f"{name}.png", optimize=True)
