"""The directive `{routes}`: every HTTP route of a run, from the OpenAPI document that a run serves."""

from __future__ import annotations

import json
import logging
from collections.abc import Iterator
from functools import cache
from typing import Any
from urllib.request import urlopen

from docutils import nodes
from sphinx.application import Sphinx
from sphinx.util.docutils import SphinxDirective

import streamweave_lab as sw


class Routes(SphinxDirective):
    """Describe every route."""

    def run(self) -> list[nodes.Node]:
        """Write a section for the answers that any route may give, and one for each route."""
        api = served()
        routes = [
            (f"{method.upper()} {path}", what) for path, ways in api["paths"].items() for method, what in ways.items()
        ]
        common = {
            status for status in routes[0][1]["responses"] if all(status in what["responses"] for _, what in routes)
        }
        common = {status for status in common if status >= "400"} | {"401"}
        known = {status: what["description"] for _, route in routes for status, what in route["responses"].items()}
        lines = ["## Any route", "", *(f"- **{status}** {known[status]}" for status in sorted(common)), ""]
        for name, route in routes:
            lines += section(name, route, common, api["components"]["schemas"])
        return self.parse_text_to_nodes("\n".join(lines), allow_section_headings=True)


@cache
def served() -> dict[str, Any]:
    """Return what a small run says about its own routes."""
    logging.getLogger("uvicorn.error").setLevel(logging.WARNING)
    server = sw.Graph("any", sw.Replay("numbers", [1]) >> sw.Count("count")).run_to_end().serve(port=0)
    try:
        with urlopen(f"{server.url}/openapi.json") as answer:  # noqa: S310 - our own server
            document: dict[str, Any] = json.load(answer)
            return document
    finally:
        server.close()


def section(name: str, route: dict[str, Any], common: set[str], schemas: dict[str, Any]) -> Iterator[str]:
    """Yield the lines of one route, as Markdown."""
    stop = "" if route["summary"].endswith("?") else "."
    token = " Needs the token." if route["security"] else ""
    yield from (f"## {name}", "", f"{route['summary']}{stop} {route['description']}{token}", "")
    body = route.get("requestBody", {}).get("content", {}).get("application/json")
    fields = [("body", *field) for field in fields_of(body["schema"], schemas)] if body else []
    fields += [(each["in"], each["name"], each["schema"], each["description"]) for each in route.get("parameters", [])]
    if fields:
        yield from ("| in | name | type | what it does |", "|---|---|---|---|")
        yield from (f"| {place} | `{field}` | {type_of(schema)} | {what} |" for place, field, schema, what in fields)
        yield ""
    if body:
        yield from (f"Example of a body: `{json.dumps(body['example'])}`", "")
    answers = {status: what["description"] for status, what in route["responses"].items() if status not in common}
    yield from (f"- **{status}** {what}" for status, what in answers.items())
    yield ""


def fields_of(schema: dict[str, Any], schemas: dict[str, Any]) -> Iterator[tuple[str, dict[str, Any], str]]:
    """Yield name, schema and description of each field of a body."""
    schema = schemas[schema["$ref"].rpartition("/")[2]] if "$ref" in schema else schema
    for name, field in schema.get("properties", {}).items():
        yield name, field, field.get("description", "")


def type_of(schema: dict[str, Any]) -> str:
    """Return a JSON type in a word or two."""
    return " or ".join(type_of(each) for each in schema["anyOf"]) if "anyOf" in schema else schema.get("type", "any")


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.add_directive("routes", Routes)
    app.connect("builder-inited", lambda _: served())  # later autodoc has changed annotations that pydantic reads
    return {"parallel_read_safe": True}
