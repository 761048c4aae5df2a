"""Write a live chart as an HTML page that needs no kernel and no network, for `chart.save()`.

The Bokeh figure of a live chart has no points; in a notebook, our JavaScript (`frontend/src/chart`) fills them in. This
file does the same in Python, on a copy of the figure, with the points of a `Drawing`.
"""

from __future__ import annotations

from math import isnan
from typing import Any

import numpy as np
from bokeh.document import Document
from bokeh.embed import file_html
from bokeh.resources import INLINE

from streamweave_lab.helpers.showing import how_many
from streamweave_lab.jupyter.tables.table import captioned_html
from streamweave_lab.tables_and_charts.charts.drawing import Drawing

_PAGE = '{% block contents %}<div style="font:13px sans-serif;padding:8px">{{ said }}{{ super() }}</div>{% endblock %}'
_DOT = 5
"""The pixels of the dot for a point of a line that stands between two gaps."""
_MOST_LETTERS = 100
"""The labels of the x axis are slanted if together they need room for more letters than this."""


def page_of(name: str, figure_json: dict[str, Any], drawing: Drawing, trouble: str) -> str:
    """Return the page for the node `name`. `trouble` is HTML about the run's failure or losses, and may be empty.

    `figure_json` has the figure as Bokeh's JSON under "item", and the id of each series' data source under "sources".
    """
    document: Any = Document.from_json(figure_json["item"]["doc"])
    for series, source in enumerate(figure_json["sources"]):
        document.get_model_by_id(source).data = _columns(drawing, series)
    # An axis of text labels is known by the names of its formatter and its ticker.
    for axis in document.roots[0].xaxis:
        if axis.formatter.name == "labels":
            axis.formatter.args = {"labels": list(drawing.labels)}
            if max(map(len, drawing.labels), default=0) * len(drawing.labels) > _MOST_LETTERS:
                axis.major_label_orientation = np.pi / 4
        if axis.ticker.name == "places":
            axis.ticker.ticks = list(range(len(drawing.labels)))
    heading = trouble + captioned_html(name, f"{how_many(drawing.rows, 'row')}. {drawing.note}")
    return file_html(document, INLINE, name, template=_PAGE, template_variables={"said": heading})


def _columns(drawing: Drawing, series: int) -> dict[str, Any]:
    """Return the data source of one series. The hover tool shows the columns "label" for x and "text" for y."""
    x, y, width = drawing.marks_of(series)
    is_gap = np.pad(np.isnan(y), 1, constant_values=True)  # both ends count as gaps
    is_between_gaps = is_gap[:-2] & is_gap[2:]
    if drawing.plan is not None and drawing.plan.kind == "hist":
        labels = [f"{low:.12g} to {high:.12g}" for low, high in zip(x - width / 2, x + width / 2, strict=True)]
    elif drawing.labels:
        labels = [drawing.labels[round(each)] for each in x]
    else:
        labels = [f"{each:.12g}" for each in x]
    sizes = np.where(is_between_gaps, _DOT, 0)
    return {"x": x, "y": y, "width": width, "size": sizes, "label": labels, "text": list(map(_hover_text, y))}


def _hover_text(y: float) -> str:
    if isnan(y):
        return "missing"
    return f"{y:,.2f}" if abs(y) >= 1e5 else f"{y:.6g}"
