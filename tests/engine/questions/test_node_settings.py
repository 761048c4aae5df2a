"""The settings of a node say what it was made with, and give away nothing."""

import sys
from types import SimpleNamespace

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.questions.settings import settings_of
from streamweave_lab.examples.flights import flights_graph


class Upload(sw.Sink):
    def __init__(self, name, to, api_key="hunter2"):
        super().__init__(name)
        self._to, self.api_key = to, api_key


def settings(node):
    return settings_of(node, ("speed", "least_delay"), Secrets(), redacts=False)


@pytest.mark.skipif(sys.version_info < (3, 14), reason="older versions evaluate these annotations at once")
def test_the_class_of_an_argument_may_be_one_that_only_type_checkers_know():
    class Priced(sw.Sink):
        def __init__(self, name, limit: Money):  # noqa: F821 - only a type checker would know it
            super().__init__(name)
            self.limit = limit

    assert settings(Priced("priced", 3)).arguments == {"limit": "3"}


def test_nodes_name_their_arguments_and_the_fields_that_they_read():
    found = {node.name: settings(node) for node in flights_graph()}
    used = {name: each.fields for name, each in found.items() if each.fields}
    assert used == {"departures": ("speed",), "delayed": ("least_delay",)}
    assert found["delayed"].arguments == {"f": "late_enough", "config": "FlightsConfig"}
    assert "3600" in found["hourly"].arguments["size"]


@pytest.mark.parametrize(
    "to",
    [
        "postgresql://ada:hunter2@db/shop",
        "postgresql://ada:a@b/hunter2@db/shop",
        "postgresql://ada:hunter2?@db/shop",
        "https://db/?mail=a@b&sig=hunter2",
        "https://db/?sig=hunter2",
        "host=db password='a hunter2'",
        {"Authorization": "Bearer hunter2"},
        [("X-Api-Key", "hunter2")],
        SecretStr("hunter2"),
        SimpleNamespace(login="hunter2"),
    ],
)
def test_passwords_are_masked(to):
    arguments = settings(Upload("up", to)).arguments
    assert arguments.keys() == {"to", "api_key"}
    assert "hunter2" not in str(arguments)


def test_a_url_keeps_its_host_and_path():
    assert settings(Upload("up", "redis://ada:x@db/1")).arguments["to"] == "'redis://**********@db/1'"


def test_the_data_of_a_source_is_only_counted():
    assert settings(sw.Replay("rows", ["Ada", "Grace"])).arguments["items"] == "list of 2"
