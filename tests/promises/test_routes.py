"""Programs that ask a run by HTTP find every route and field they use."""

import copy
from typing import Any

import pytest

from tests.promises.routes import Document, broken, described
from tests.promises.stored import read, versions_with

PROMISED: Document = read("routes")


@pytest.mark.parametrize("version", versions_with("routes.json"))
def test_every_route_that_was_promised_is_there_with_all_its_fields(version: str):
    assert "\n".join(broken(read("routes", version), described())) == ""


def test_a_route_that_is_gone_is_reported():
    now = copy.deepcopy(PROMISED)
    del now["paths"]["/drain"]
    assert [*broken(PROMISED, now)] == ["POST /drain is gone"]


def a_route(answer: dict[str, Any], body: dict[str, Any], *parameters: dict[str, Any]) -> Document:
    operation = {
        "parameters": [*parameters],
        "requestBody": {"content": {"application/json": {"schema": body}}},
        "responses": {"200": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/Answer"}}}}},
    }
    return {"paths": {"/ask": {"post": operation}}, "components": {"schemas": {"Answer": answer}}}


TEXT, NUMBER = {"type": "string"}, {"type": "number"}


@pytest.mark.parametrize(
    ("now", "why"),
    [
        (a_route({"properties": {"a": TEXT}}, {"properties": {"b": TEXT}}), ""),
        (a_route({"properties": {"a": TEXT, "new": TEXT}}, {"properties": {"b": TEXT, "new": TEXT}}), ""),
        (a_route({"properties": {}}, {"properties": {"b": TEXT}}), "has no a in its answer 200 any more"),
        (
            a_route({"properties": {"a": {"anyOf": [TEXT, {"type": "null"}]}}}, {"properties": {"b": TEXT}}),
            "may have null as a of its answer 200, which it had not",
        ),
        (a_route({"properties": {"a": TEXT}}, {"properties": {}}), "takes no b in its body any more"),
        (
            a_route({"properties": {"a": TEXT}}, {"properties": {"b": NUMBER}}),
            "takes no string as b in its body any more",
        ),
        (
            a_route({"properties": {"a": TEXT}}, {"properties": {"b": TEXT, "c": TEXT}, "required": ["c"]}),
            "needs c in its body, which it did not",
        ),
        (
            a_route(
                {"properties": {"a": TEXT}}, {"properties": {"b": TEXT}}, {"in": "query", "name": "q", "required": True}
            ),
            "needs q, which is new",
        ),
    ],
)
def test_fields_and_parameters_are_compared(now: Document, why: str):
    before = a_route({"properties": {"a": TEXT}}, {"properties": {"b": TEXT}})
    assert "; ".join(broken(before, now)) == (f"POST /ask {why}" if why else "")
