"""Write a chart as a page of its own, with its points and with BokehJS."""

from __future__ import annotations

from math import isnan
from typing import Any

import numpy as np
from bokeh.document import Document
from bokeh.embed import file_html
from bokeh.resources import INLINE

from streamweave_lab.jupyter.tables.table import sentence
from streamweave_lab.showing import how_many
from streamweave_lab.tables.charts.drawing import Drawing

_PAGE = '{% block contents %}<div style="font:13px sans-serif;padding:8px">{{ said }}{{ super() }}</div>{% endblock %}'
_DOT = 5
_MOST_LETTERS = 100
"""Labels are slanted if together they need more room."""


def page_of(name: str, described: dict[str, Any], drawing: Drawing, trouble: str) -> str:
    """Return a copy of a described figure as HTML, filled as `frontend/src/chart` fills the live one."""
    document: Any = Document.from_json(described["item"]["doc"])
    for series, source in enumerate(described["sources"]):
        document.get_model_by_id(source).data = _columns(drawing, series)
    for axis in document.roots[0].xaxis:
        if axis.formatter.name == "labels":
            axis.formatter.args = {"labels": list(drawing.labels)}
            if max(map(len, drawing.labels), default=0) * len(drawing.labels) > _MOST_LETTERS:
                axis.major_label_orientation = np.pi / 4
        if axis.ticker.name == "places":
            axis.ticker.ticks = list(range(len(drawing.labels)))
    said = trouble + sentence(name, f"{how_many(drawing.rows, 'row')}. {drawing.note}")
    return file_html(document, INLINE, name, template=_PAGE, template_variables={"said": said})


def _columns(drawing: Drawing, series: int) -> dict[str, Any]:
    own = drawing.marks[1:, drawing.marks[0] == series]
    x, y, width = own[:, np.argsort(own[0], kind="stable")]
    gaps = np.pad(np.isnan(y), 1, constant_values=True)
    if drawing.plan is not None and drawing.plan.kind == "hist":
        labels = [f"{low:.12g} to {high:.12g}" for low, high in zip(x - width / 2, x + width / 2, strict=True)]
    else:
        labels = [drawing.labels[round(each)] if drawing.labels else f"{each:.12g}" for each in x]
    texts = ["missing" if isnan(each) else f"{each:,.2f}" if abs(each) >= 1e5 else f"{each:.6g}" for each in y]
    return {"x": x, "y": y, "width": width, "size": _DOT * (gaps[:-2] & gaps[2:]), "label": labels, "text": texts}
