"""Draw the diagram of checkpoints, a crash and the recovery."""

from tests.manual.pictures.saving import WINDOW, save

ITEMS, CHECKPOINTS, CRASH = 12, (3, 6), 8
"""Checkpoints and the crash come after the items with these numbers."""


def _x(item):
    return 70 + 58 * item


def _row(y, title, items, repeated=()):
    yield f'<text x="12" y="{y + 23}" text-anchor="start" font-weight="bold">{title}</text>'
    for item in items:
        colour = "#ffd9a0" if item in repeated else "#d6e6fa"
        yield f'<rect x="{_x(item)}" y="{y}" width="44" height="34" rx="6" fill="{colour}"/>'
        yield f'<text x="{_x(item) + 22}" y="{y + 23}">{item}</text>'


def _mark(after, label, colour, down_to=84):
    x = _x(after) + 51
    yield f'<path d="M{x} 32V{down_to}" stroke="{colour}" stroke-width="3"/>'
    yield f'<text x="{x}" y="24" fill="{colour}">{label}</text>'


def recovery(lab):
    first, last = CHECKPOINTS
    repeated = range(last + 1, CRASH + 1)
    shapes = [
        *_row(42, "First run", range(1, CRASH + 1), repeated),
        *_row(106, "Second run", range(last + 1, ITEMS + 1), repeated),
        *_row(186, "Output", range(1, ITEMS + 1)),
        *_mark(first, "checkpoint", "#1a7f37"),
        *_mark(last, "checkpoint", "#1a7f37", down_to=148),
        *_mark(CRASH, "crash", "#c62828"),
        f'<text x="{_x(last) + 40}" y="129" text-anchor="end">restores the state, and continues here</text>',
        f'<text x="{_x(last + 1) + 51}" y="160" fill="#9a5b00">replayed</text>',
        f'<text x="{_x(last) + 51}" y="242">each item counts once</text>',
    ]
    with lab.browser.new_context(**WINDOW) as context:
        page = context.new_page()
        style = "font: 15px sans-serif; text-anchor: middle"
        page.set_content(f'<svg width="848" height="256" style="{style}">{"".join(shapes)}</svg>')
        save("checkpoints", page.locator("svg"))


SCENES = {("checkpoints",): recovery}
