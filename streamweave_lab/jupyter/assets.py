"""Read the built front end, for widgets and saved pages. Its sources are in the repository's folder `frontend`."""

from __future__ import annotations

from importlib.resources import files
from os import PathLike
from pathlib import Path


def module(widget: str = "console") -> str:
    """Return the JavaScript module of a widget."""
    return _read(f"{widget}.js")


def style(widget: str = "console") -> str:
    """Return the style sheet of a widget."""
    return _read(f"{widget}.css")


def bokeh_library() -> bytes:
    """Return BokehJS, from the installed package, so that a page needs no network."""
    return files("bokeh").joinpath("server", "static", "js", "bokeh.min.js").read_bytes()


def page_file(path: str | PathLike[str], what: str) -> Path:
    """Return the file in which `what` is saved as a page. Raises: ValueError if its name does not end in .html."""
    file = Path(path).expanduser()
    if file.suffix.lower() not in (".html", ".htm"):
        raise ValueError(f"{what} is saved as HTML, so the name {file.name!r} must end in .html")
    return file


def _read(name: str) -> str:
    return files("streamweave_lab.jupyter").joinpath("static", name).read_text(encoding="utf-8")
