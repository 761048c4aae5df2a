"""A client follows the leader. Served runs of this process play the coordinators, with made-up roles."""

import signal
import socket
from concurrent.futures import Future
from contextlib import ExitStack, closing
from itertools import cycle

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import UnreachableError
from streamweave_lab.helpers.actor import signal_actor
from streamweave_lab.http.client import client, leader, verb_caller
from streamweave_lab.status.condition import readiness, reason
from streamweave_lab.status.document import EventStatus, PartStatus
from tests.http.conftest import client_of
from tests.http.helpers import TOKEN, Speed, running
from tests.http.lossy import Lossy
from tests.status.example import on_cluster
from tests.waiting import wait_until

pytestmark = pytest.mark.systems


class Played:
    def __init__(self, run, role):
        self.run, self.role, self.other, self.changes, self.reaches_store = run, role, self, {}, True
        self.url, self.real_status = None, run.status
        run.status = self.status
        self.server = run.serve(port=0, token=TOKEN)
        self.url = self.server.url

    def part(self):
        links = {"reaches_store": self.reaches_store, "reaches_scheduler": True}
        return PartStatus(role=self.role, name=self.run.name, url=self.url, **links)

    def status(self):
        own = {"role": self.role, "parts": (self.part(), self.other.part())}
        fields = {"graph": "played", "cluster": on_cluster("running")["cluster"].model_copy(update=own)}
        if self.role == "standby":
            fields |= {"state": "starting", **readiness(reason("starting", "it stands by"))}
        return self.real_status().model_copy(update=fields | self.changes)

    def end_with(self, state, **event):
        self.changes = {"state": state, "events": (EventStatus(at=1.0, level="info", message="", **event),)}


@pytest.fixture
def pair(monkeypatch):
    for name, seconds in (("SEARCH_SECONDS", 0.3), ("HEAD_START_SECONDS", 0.02), ("AGAIN_SECONDS", 0.02)):
        monkeypatch.setattr(leader, name, seconds)
    with running("first", Speed()) as one, running("second", Speed()) as two:
        first, second = Played(one, "coordinator"), Played(two, "standby")
        first.other, second.other = second, first
        with first.server, second.server:
            yield first, second


def test_a_standby_passes_the_probes_of_a_rollout_and_names_the_leader_instead_of_acting(pair):
    first, second = pair
    with client_of(second.server) as http:
        codes = [http.get(path).status_code for path in ("/live", "/startup", "/ready?rollout", "/ready")]
        assert codes == [200, 200, 200, 503]
        for answer in (http.post("/stop"), http.get("/plan"), http.get("/table?node=counted")):
            assert (answer.status_code, answer.json()["leader_url"]) == (409, first.url)
        assert first.url not in http.post("/stop", headers={"Authorization": "Bearer wrong"}).text
        second.reaches_store = False
        assert http.get("/ready?rollout").status_code == 503
    assert second.real_status().state == "running"


@pytest.mark.parametrize("fault", ["dead", "frozen", "cut off", "deposed", "failed", "terminated"])
def test_an_attached_run_follows_the_new_leader(pair, fault):
    first, second = pair
    run = sw.attach(first.url, TOKEN)
    with ExitStack() as undo:
        if fault in ("dead", "frozen"):
            first.server.close()
        if fault == "frozen":
            undo.enter_context(socket.create_server(("127.0.0.1", first.server.port)))
        if fault == "cut off":
            first.reaches_store = False
        if fault == "deposed":
            first.role = "standby"
        if fault == "failed":
            first.end_with("failed", event="run.failed", code="store_lost")
        if fault == "terminated":
            first.end_with("stopped", event="run.suspending", by=signal_actor(signal.SIGTERM))
        wait_until(lambda: run.status().stale_seconds or not run.status().cluster.parts[0].reaches_store)
        assert run.status().state == "running"
        second.role = "coordinator"
        run.ask("pause").result(60)
    assert [each.state for each in (run.status(), first.real_status())] == ["paused", "running"]


def test_the_address_of_a_restarted_standby_is_kept_until_it_names_one(pair):
    first, second = pair
    run = sw.attach(first.url, TOKEN)
    second.url = None
    wait_until(lambda: run.status().cluster.parts[1].url is None)
    first.server.close()
    second.role = "coordinator"
    wait_until(lambda: run.status().started_at == second.status().started_at)


def test_a_suspend_by_a_signal_is_the_end_if_the_standby_is_gone(pair):
    first, second = pair
    run = sw.attach(first.url, TOKEN)
    second.server.close()
    first.end_with("stopped", event="run.suspending", by=signal_actor(signal.SIGTERM))
    wait_until(lambda: run.settled)


@pytest.mark.parametrize("has_ended", [False, True])
def test_a_drain_under_way_reports_the_end_under_the_new_leader(pair, has_ended):
    first, second = pair
    asked = []
    first.run.ask = lambda verb, *_, **__: asked.append(verb) or Future()
    run = sw.attach(second.url, TOKEN)
    draining = run.ask("drain")
    wait_until(lambda: asked)
    del first.run.ask
    first.server.close()
    if has_ended:
        second.run.ask("drain").result(60)
    second.role = "coordinator"
    assert draining.result(60).complete
    assert second.real_status().state == "stopped"


def test_one_address_may_stand_for_both(pair):
    first, second = pair
    first.url = second.url = None
    ports = cycle([second.server.port, first.server.port])

    class Balancer(Lossy):
        _to = property(lambda _: next(ports), lambda *_: None)

    with closing(Balancer(0)) as balancer:
        run = sw.attach(balancer.url, TOKEN)
        run.ask("pause").result(60)
        first.role, second.role = "standby", "coordinator"
        run.ask("stop").result(60)
        run.detach()
    assert [each.real_status().state for each in pair] == ["paused", "stopped"]


def test_a_verb_names_the_leader_that_it_cannot_reach(pair, monkeypatch):
    monkeypatch.setattr(verb_caller, "RETRY_FOR_SECONDS", 0.0)
    first, second = pair
    first.server.close()
    run = sw.attach(second.url, TOKEN)
    with pytest.raises(UnreachableError, match=first.url):
        run.ask("stop").result(60)


def test_the_token_of_an_https_address_goes_to_no_plain_or_malformed_one():
    http = leader.RunClient("https://a.example", client.Bearer(None), trusted=False)
    named = ["http://b.example", "b.example", "https://me:secret@b.example", None, "https://b.example/"]
    assert list(map(http._trusted_address, named)) == [None, None, None, None, "https://b.example"]
