"""Everything for notebooks: the live console, tables, charts and reports, the %weave magic, the JupyterLab extension.

`display.py` shows a run as the widget of `console.py`. That reads the run, `feed.py` decides what the browser gets, and
`frames.py` builds the messages. The browser's side is in the repository's folder `frontend`.

Read `console.py` first.
"""
