"""No restart, reload, upgrade, return, resize or kill changes a result of a deployed service."""

import httpx
import pytest

from streamweave_lab.ops.deploy.alerts import scrape_files
from streamweave_lab.ops.deploy.deployment import Deployment
from tests.systems.life.alerts import Prometheus
from tests.systems.life.life import ONE_LOOP, DamageError, live
from tests.systems.life.sales import Row, damage
from tests.systems.life.service import Size

SHORT_LIFE = [
    *("reload", "upgrade", "bad_reload", "kill_after_reload", "go_back", "kill_in_suspend", "outage"),
    *(Size(2, 2), "kill_worker", "reload"),
]
"""Each start costs seconds, and most on workers. So this life starts them once."""
LIFE_THERE_AND_BACK = [
    *("reload", "upgrade", "bad_reload", "kill_in_start"),
    *(Size(2, 2), "upgrade", "kill_worker", "reload", "go_back", "kill_in_suspend"),
    *(ONE_LOOP, "kill_after_reload", "go_back", "outage"),
]

RIGHT = Row("minute", "a1", 60, 3, 12)


@pytest.mark.systems
@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("events", [SHORT_LIFE, LIFE_THERE_AND_BACK], ids=["to workers", "there and back"])
def test_a_short_life_on_one_loop_and_on_two_workers_changes_no_result(events, tmp_path):
    life = live(tmp_path, events, seed=1, mishaps=0)
    fired = {alert.removeprefix("Streamweave") for alert in life.prometheus.due}
    assert fired == {"EndedBadly", "ReloadFailed", "Restarting", "Unreachable", "WorkerLost"}


@pytest.mark.long
def test_a_service_that_drains_at_a_restart_is_caught_cutting_windows(tmp_path):
    with pytest.raises(DamageError) as caught:
        live(tmp_path, ["outage"], seed=1, options=["--on-term", "drain"])
    assert "period" in {row.kind for row in caught.value.found["cut"]}


@pytest.mark.soak
@pytest.mark.parametrize("size", [ONE_LOOP, Size(2)], ids=["one loop", "two workers"])
def test_two_hundred_events_change_no_result(size, tmp_path):
    live(tmp_path, 200, seed=1, size=size)


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ([(RIGHT, 1)], []),
        ([], ["lost"]),
        ([(RIGHT, 1), (RIGHT, 1)], ["doubled"]),
        ([(RIGHT, 2)], ["not taken back"]),
        ([(RIGHT._replace(count=2), 1)], ["lost", "cut"]),
        ([(RIGHT._replace(paid=13), 1)], ["lost", "wrong"]),
        ([(RIGHT, 1), (RIGHT._replace(at=120), 1)], ["invented"]),
    ],
)
def test_the_comparison_names_each_kind_of_damage(written, expected):
    assert [*damage(written, {RIGHT}, given_up={2})] == expected


@pytest.mark.systems
@pytest.mark.parametrize(("refused", "is_expected"), [(True, False), (False, True)])
def test_an_alert_without_a_cause_is_noticed_and_so_is_a_silent_one(refused, is_expected, tmp_path):
    for name, text in scrape_files(Deployment("shop", "shop", "shop:graph")).items():
        (tmp_path / name).write_text(text)
    metrics = f'streamweave_config_last_reload_successful{{graph_id="shop"}} {int(not refused)}'
    answer = httpx.MockTransport(lambda _: httpx.Response(200, text=metrics))
    prometheus = Prometheus(tmp_path, httpx.Client(base_url="http://127.0.0.1", transport=answer))
    prometheus.scrape_for(60)
    if is_expected:
        prometheus.must_fire("StreamweaveReloadFailed")
    assert 'alertname="StreamweaveReloadFailed"' in prometheus.judge()
