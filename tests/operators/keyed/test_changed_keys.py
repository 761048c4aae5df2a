"""State that was saved with another key is refused, because it means something else."""

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from tests.messages import wording


def by_city(item):
    return item["city"]


def by_country(item):
    return item["country"]


class Visits(sw.KeyedStep[str, dict, int]):
    seen = sw.PerKey(0)

    def on_item(self, item):
        self.seen += 1


NODES = {
    "Latest": lambda key: sw.Latest("n", key),
    "Deduplicate": lambda key: sw.Deduplicate("n", key, 10),
    "Debounce": lambda key: sw.Debounce("n", 10, key=key),
    "Throttle": lambda key: sw.Throttle("n", 1, 10, key=key),
    "TopK": lambda key: sw.TopK("n", 1, len, key=key),
    "KeyedStep": lambda key: Visits("n", key=key),
}


def graph(node):
    places = [{"city": "Rome", "country": "Italy"}, {"city": "Oslo", "country": "Norway"}]
    path = sw.Replay("s", places, time=lambda _: 1.0) >> node
    return sw.Graph("g", path if isinstance(node, sw.Sink) else path >> sw.Count("c"))


@pytest.mark.parametrize("name", NODES)
def test_a_resume_with_another_key_is_refused(tmp_path, name):
    store = sw.SqliteStore(tmp_path / "state.db")
    graph(NODES[name](by_city)).run_to_end(store=store)
    with pytest.raises(StateError, match=wording("another key function")):
        graph(NODES[name](by_country)).run_to_end(store=store, resume=True)
    assert graph(NODES[name](by_city)).run_to_end(store=store, resume=True).status().state == "stopped"


def test_a_resume_with_another_number_to_take_is_refused(tmp_path):
    store = sw.SqliteStore(tmp_path / "state.db")
    graph(sw.Take("n", 5)).run_to_end(store=store)
    with pytest.raises(StateError, match=wording("n=5 became 6")):
        graph(sw.Take("n", 6)).run_to_end(store=store, resume=True)
