"""The picture of a trace: event time against arrival. The browser's side is `frontend/src/trace`.

Read `scene.py` first: it says what is drawn where. `widget.py` hands that to a notebook or a saved page, in which
BokehJS draws it, and `still.py` draws it without scripts. None imports Bokeh's models, which would take a second.
"""
