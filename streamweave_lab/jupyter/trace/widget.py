"""TracePicture: the widget that `trace.plot()` returns, and its page for `save`.

The browser gets the scenes once, as JSON. After that it needs the kernel only for BokehJS, which a saved page has.
"""

from __future__ import annotations

import json
from base64 import b64encode
from html import escape
from os import PathLike
from pathlib import Path
from typing import Any

import bokeh
import traitlets

from streamweave_lab.engine.tracing.trace import Trace
from streamweave_lab.graph.items.gc_pacing import collecting_less_often
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.jupyter import assets
from streamweave_lab.jupyter.base_widget import BaseWidget
from streamweave_lab.jupyter.lab.pictures import MARK
from streamweave_lab.jupyter.trace.scene import AFTER, Scene, arrange
from streamweave_lab.jupyter.trace.still import still_html

_PAGE = """<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>{title}</title>
<style>{style}</style></head>
<body class="sw-theme sw-trace-page"><noscript>{still}</noscript><main></main>
<script>{bokeh}</script>
<script type="application/json" id="scenes">{scenes}</script>
<script type="module">
import {{ show }} from "data:text/javascript;base64,{module}";
show(document.querySelector("main"), document.getElementById("scenes").textContent, Promise.resolve(Bokeh));
</script></body></html>
"""


class TracePicture(BaseWidget):
    """The picture of a trace, or of two side by side. It is a widget, so it can go into a `VBox`."""

    _esm = assets.module("trace")
    _css = assets.style("trace")

    _scenes = traitlets.Unicode().tag(sync=True)
    _bokeh = traitlets.Unicode(bokeh.__version__).tag(sync=True)

    def __init__(self, traces: list[Trace]) -> None:
        summaries = [repr(trace) for trace in traces]
        self._text = "\n".join(summaries)
        with collecting_less_often():  # nearly all that is made here stays
            scenes = [Scene(trace._recording, summary) for trace, summary in zip(traces, summaries, strict=True)]
            axes = arrange(scenes)
            self._still = still_html(scenes, axes)
        whole = {"scenes": scenes, "after": AFTER, **axes._asdict()}
        super().__init__(_scenes=json.dumps(whole, default=_public, separators=(",", ":"), allow_nan=False))

    def save(self, path: str | PathLike[str]) -> Path:
        """Write the picture to one HTML file that needs no kernel and no network. An old file is replaced.

        The file has 1.3 MB, and the text of each item as far as the graph's `redact` allows.

        Returns: the path. Raises: ValueError if the name does not end in .html; OSError.
        """
        file = assets.page_file(path, "a trace")
        page = _PAGE.format(
            title=escape(self._text.partition("\n")[0]),
            style=assets.style("trace"),
            still=self._still,
            bokeh=assets.bokeh_library().decode(),
            scenes=self._scenes.replace("<", r"\u003c"),  # so that no text can end the element
            module=b64encode(assets.module("trace").encode()).decode(),
        )
        file.write_text(page, encoding="utf-8", errors="backslashreplace")
        return file

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        data: dict[str, Any] = {"text/plain": self._text, "text/html": self._still}
        metadata: dict[str, Any] = {MARK: {}}  # our JupyterLab extension shows the HTML once the kernel is gone
        return self._live_output(data, metadata) if in_kernel() else (data, metadata)


def _public(part: object) -> dict[str, Any]:
    return {name: value for name, value in vars(part).items() if not name.startswith("_")}
