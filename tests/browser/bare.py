"""The console in a page without Jupyter, which a test feeds with any Status: quick, and each number can be chosen.

with a_browser() as browser, BarePage(artifacts, browser.new_page()) as page:
    page.open(status)
    page.show(later)                  # as the kernel would, at most one message
    assert page.text(".sw-facts") == "running · up 5 s"
    assert page.problems == []
"""

from __future__ import annotations

import base64
import json
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

from streamweave_lab.jupyter import assets, frames
from streamweave_lab.jupyter.feed import Feed
from streamweave_lab.jupyter.panels.timeline import TimelineService
from tests.browser.cells import DRAWN, open_tab
from tests.browser.notebook import TAKES_SCREENSHOTS

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from playwright.sync_api import ConsoleMessage, Error, Locator, Page

    from streamweave_lab import Status
    from streamweave_lab.jupyter.opened_record import OpenedRecord

_OPEN = """async ({ module, style, topology, present, history }) => {
    const sheet = document.createElement("style");
    sheet.textContent = style;
    const place = document.createElement("main");
    document.body.replaceChildren(sheet, place);
    const bytes = (text) => new DataView(Uint8Array.from(atob(text), (c) => c.charCodeAt(0)).buffer);
    const listeners = {};
    globalThis.questions = [];
    const traits = { topology, present, history: bytes(history) };
    const model = {
        get: (name) => traits[name], off: () => {},
        send(message) {
            if (["timeline", "moment"].includes(message.do)) return questions.push(message);
            globalThis.asked = message;
            if (message.do === "see") globalThis.chosen = message.nodes;
        },
        on: (event, listener) => { listeners[event] = listener; },
    };
    const widget = (await import(`data:text/javascript;base64,${module}`)).default();
    for (const close of globalThis.closers ?? []) close();
    globalThis.closers = [widget.initialize({ model }), widget.render({ model, el: place })];
    globalThis.tell = (content, buffers) => listeners["msg:custom"](content, buffers.map(bytes));
}"""


class BarePage:
    """A document in `page`, from `with` to its end. Then the page is empty, and can serve the next test."""

    def __init__(self, artifacts: Path, page: Page) -> None:
        self.page = page
        self.problems: list[str] = []
        """Console errors and uncaught errors since `open`."""
        self._artifacts = artifacts

    def __enter__(self) -> BarePage:
        self.page.set_viewport_size({"width": 1200, "height": 1400})
        self.page.on("pageerror", self._on_error)
        self.page.on("console", self._on_console)
        return self

    def __exit__(self, *_: object) -> None:
        self.page.remove_listener("pageerror", self._on_error)
        self.page.remove_listener("console", self._on_console)
        self.page.mouse.move(0, 0)  # else it would hover over whatever the next test draws there
        self.page.goto("about:blank")

    def open(self, status: Status) -> None:
        """Show the console of this run, as a page that begins to look gets it."""
        self._feed, self._now = Feed(), 0.0
        self.reload(status)

    def open_record(self, record: OpenedRecord) -> None:
        """Show the console of a record. `answer` plays the kernel that reads it."""
        self._feed, self._now = record._feed, 0.0
        self._answers: SimpleQueue[Any] = SimpleQueue()
        self._record = TimelineService(record, None, lambda *both: self._answers.put(both), record.status)
        self.reload(record.status())
        self.answer()

    def answer(self) -> int:
        """Answer the page's questions about the past until it has no more, and return how many there were."""
        count = 0
        while questions := self.page.evaluate("() => questions.splice(0)"):
            for question in questions:
                self._record.handle(question)
                self.tell(*self._answers.get(timeout=120))
            count += len(questions)
        self._drawn()  # the page may have had the moment itself
        return count

    def reload(self, status: Status) -> None:
        """Make the console again, from what the kernel has kept."""
        self._feed.viewers.note("page", True, self._now)
        whole = self._feed.everything(status)
        given = {
            "module": _text(assets.module().encode()),
            "style": assets.style(),
            "topology": frames.topology(status),
            "present": whole["present"],
            "history": _text(whole["history"]),
        }
        self.problems.clear()
        self.page.evaluate(_OPEN, json.loads(json.dumps(given)))
        self.page.locator(".sw-pill[data-tone]").wait_for()
        self._drawn()

    def show(self, status: Status) -> None:
        """Let the kernel take a look at the run a second later, and draw what it sends."""
        self._now += 1.0
        nodes = self.page.evaluate("() => globalThis.chosen ?? []")  # those that are chosen in the page
        self._feed.viewers.note("page", True, self._now, nodes)
        message = self._feed.next_message(status, self._now)
        if message is not None:
            self.tell(*message)

    def tell(self, content: dict[str, Any], buffers: Sequence[bytes] = ()) -> None:
        """Send a message to the page, and draw."""
        sent = [json.loads(json.dumps(content)), [_text(buffer) for buffer in buffers]]
        self.page.evaluate("([content, buffers]) => tell(content, buffers)", sent)
        self._drawn()

    def tab(self, name: str) -> Locator:
        """Open a tab below the graph, and return what it shows."""
        return open_tab(self.page.locator(".sw-console"), name)

    def find(self, selector: str, **having: Any) -> Locator:
        """Elements of the console."""
        return self.page.locator(".sw-console").locator(selector, **having)

    def text(self, selector: str, **having: Any) -> str:
        """What the first of these elements says, without narrow spaces."""
        return self.find(selector, **having).first.inner_text().replace("\u202f", " ")

    def screenshot(self, name: str) -> None:
        """With SCREENSHOTS=1, keep what is seen now as `<artifacts>/<name>.png`."""
        if TAKES_SCREENSHOTS:
            self.page.screenshot(path=self._artifacts / f"{name}.png", full_page=True)

    def _on_error(self, error: Error) -> None:
        self.problems.append(str(error.stack or error))

    def _on_console(self, said: ConsoleMessage) -> None:
        if said.type == "error":
            self.problems.append(said.text)

    def _drawn(self) -> None:
        self.page.evaluate(DRAWN)


def _text(data: bytes) -> str:
    return base64.b64encode(data).decode()
