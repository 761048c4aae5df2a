"""Serve a built site as a plain web server does, below a path as GitHub Pages does, and open its notebooks."""

import re
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import nbformat

from tests.browser.lab import REPOSITORY
from tests.browser.notebook import Notebook


class _QuietHandler(SimpleHTTPRequestHandler):
    extensions_map = SimpleHTTPRequestHandler.extensions_map | {".mjs": "application/octet-stream"}  # as in nginx

    def log_message(self, *_):
        pass


@contextmanager
def served(folder):
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_QuietHandler, directory=folder.parent)) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/{folder.name}"
        finally:
            server.shutdown()


@contextmanager
def opened(browser, address, file):
    """Open a notebook as a new student. A request to any other server is not sent, and counts as a problem."""
    with browser.new_context(viewport={"width": 1300, "height": 1400}) as context:
        context.set_default_timeout(120_000)
        book = Notebook(context.new_page(), file, REPOSITORY / "artifacts", keep=lambda _: None)

        def refuse(route):
            book.problems.append(f"asked for {route.request.url}")
            route.abort()

        context.route(re.compile(r"^https?://(?!127\.0\.0\.1:)"), refuse)
        book.page.goto(f"{address}/lab/index.html?path={file}")
        book.wait_until_open()
        yield book


def cells_of(book):
    return book.page.evaluate("() => window.jupyterapp.shell.currentWidget.model.toJSON().cells")


def tagged(cells, tag):
    return [index for index, cell in enumerate(cells) if tag in cell["metadata"].get("tags", ())]


def type_the_answers(book):
    original = nbformat.read(REPOSITORY / "notebooks" / "teach" / book.file, 4).cells
    for starter, answer in zip(tagged(cells_of(book), "exercise"), tagged(original, "answer"), strict=True):
        (code,) = re.findall(r"```python\n(.*?)```", original[answer].source, re.DOTALL)
        book.page.evaluate(
            "([i, code]) => window.jupyterapp.shell.currentWidget.model.cells.get(i).sharedModel.setSource(code)",
            [starter, code],
        )
