"""Read a drawing as an eye would, from what the browser has laid out."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from playwright.sync_api import Locator

_READ = """drawing => {
    const all = (selector, within = drawing) => [...within.querySelectorAll(selector)];
    const rect = element => element.getBoundingClientRect();
    const inside = (a, b) => a.left >= b.left && a.right <= b.right && a.top >= b.top && a.bottom <= b.bottom;
    const meet = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
    const texts = all("text").filter(text => text.textContent && text.checkVisibility()).map(element => {
        const { left, right, top, bottom } = rect(element);
        // A line of text has a pixel of air around its letters.
        const box = { left: left + 1, right: right - 1, top: top + 1, bottom: bottom - 1 };
        return { element, box, said: element.textContent };
    });
    const cards = all(".sw-node").map(node => ({ box: rect(all(".sw-card", node).at(-1)), said: node.dataset.name }));
    const pairs = things => things.flatMap((a, i) =>
        things.slice(0, i).filter(b => meet(a.box, b.box)).map(b => `${a.said} overlaps ${b.said}`));
    const clipped = texts.filter(({ element, box, said }) => /\\S…/.test(said) || !inside(box, rect(drawing))
        || cards.some(card => meet(box, card.box) && !inside(box, card.box)));
    const crossed = all(".sw-line").flatMap(line => {
        const near = [...texts, ...cards].filter(({ box }) => meet(box, rect(line)));
        const [length, toScreen] = [near.length ? line.getTotalLength() : 0, line.getScreenCTM()];
        const points = [];
        for (let at = 2; at < length; at += 5) points.push(line.getPointAtLength(at).matrixTransform(toScreen));
        const under = near.filter(({ box }) => points.some(({ x, y }) => meet(box, new DOMRect(x, y, 0, 0))));
        return under.map(({ said }) => `${line.parentNode.dataset.name} crosses ${said}`);
    });
    const readable = texts.filter(({ element }) => element.matches(".sw-name")
        && parseFloat(getComputedStyle(element).fontSize) * element.getScreenCTM().a > 10.999
        && element.parentNode.querySelector(".sw-speed").textContent);
    return [
        readable.map(({ said }) => said).sort(),
        [...pairs(texts), ...pairs(cards), ...clipped.map(({ said }) => `${said} is clipped`), ...crossed],
    ];
}"""


def read(drawing: Locator) -> tuple[list[str], list[str]]:
    """Return the sorted names that have 11 px and a rate; and a line for each overlap, clipped or crossed text."""
    names, flaws = drawing.evaluate(_READ)
    return names, flaws
