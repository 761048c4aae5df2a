"""The pages of the guide that open with a live view show in JupyterLab what their picture shows."""

from playwright.sync_api import expect

from tests.browser.lab import Lab
from tests.manual.blocks import blocks_of

SHOWN = {
    "console": ("Ready", "sensors", "of 8,640", "stats", "Settings"),
    "charts": ("864 rows", "run ended"),
    "widgets": ("Ready", "items/s", "all nodes keep up", "even"),
}


def test_the_first_example_of_each_page_shows_its_view(lab: Lab) -> None:
    book = lab.open([blocks_of(f"docs/explore/{page}.md")[0].code for page in SHOWN], height=3000)
    for cell, texts in enumerate(SHOWN.values()):
        book.run(cell)
        for text in texts:
            expect(book.cell(cell).locator(".jp-OutputArea")).to_contain_text(text)
    expect(book.cell(1).locator("canvas").first).to_be_visible()
    assert book.problems == []
    book.shut_down()
