"""A run goes back to before an edit, or to a savepoint, and says beforehand what that does."""

import asyncio
import sqlite3
from contextlib import closing
from dataclasses import asdict

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLines
from streamweave_lab.engine import any_run
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.launch.going_back import offer_ways_back
from streamweave_lab.testing.loop import run_virtual
from tests.engine.resuming.test_asking_sources import Feed, Forgetting, Server
from tests.launch.ledgers import ORDERS, expected, ledger, overtaxed, shop, taxed
from tests.waiting import until


@pytest.fixture
def store(tmp_path, monkeypatch):
    """With it, a sink's journal reaches only two checkpoints back unless something is kept."""
    monkeypatch.setattr("streamweave_lab.connectors.sql.sqlite.journal._SNAPSHOTS_KEPT", 2)
    monkeypatch.setattr("streamweave_lab.connectors.files.write.lines.record._MAX_ENTRIES", 2)
    with closing(sw.SqliteStore(tmp_path / "state.db", keep=2)) as made:
        yield made


async def ruined(graph, store, config=None, **options):
    """Return a run that has worked for 10 s, and for 20 s more with a ruinous setting."""
    run = graph.start(config, store=store, checkpoint_every=2, **options)
    await asyncio.sleep(10.5)
    assert (await run.configure(minimum=0)).applied
    await asyncio.sleep(20)
    return run


@pytest.mark.parametrize("kind", ["sqlite", "csv", "jsonl"])
def test_after_going_back_the_ledger_is_as_if_the_ruinous_setting_had_never_been(kind, store, tmp_path):
    sink, rows = ledger(kind, tmp_path)

    async def main():
        run = await ruined(shop(sink), store)
        assert set(rows()) - set(expected())
        new = await run.go_back((await run.places())[0])
        assert (run.status().state, sw.runs()["shop"], run.execution.succession.successor) == ("stopped", new, new)
        assert (new.config.minimum, new.store, new.checkpoints.every) == (10, store, 2)
        await new.done()

    run_virtual(main())
    assert rows() == expected()


def test_the_plan_says_what_happens_and_changes_nothing(store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)

    async def main():
        run = await ruined(shop(sink), store)
        before = rows()
        (place,) = await run.places()
        plan = await run.plan_going_back(place.name)
        assert (rows(), run.status().state, run.config.minimum) == (before, "running", 0)
        await run.stop()
        return place, plan, next(event for event in run.events if event.event == "config.applied")

    place, plan, edit = run_virtual(main())
    assert (place.edit.event, place.edit.at, place.edit.version) == ("config.applied", edit.at, 2)
    assert (plan.place, plan.refused, plan.command, plan.can_insist, plan.notes) == (place, (), "", False, ())
    assert (plan.settings, plan.changes) == ({"minimum": "10"}, ("minimum: 0 → 10",))
    assert [(each.node, each.items) for each in (*plan.sources, *plan.sinks)] == [("orders", 20), ("ledger", None)]
    assert "removes the rows" in plan.sinks[0].sentence
    assert all(text in repr(plan) for text in ("can go back to", "20 items", "removes the rows", "minimum: 0 → 10"))


def test_corrected_code_does_the_work_of_a_bad_edit_again(store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)

    async def main():
        for tax in (taxed, overtaxed, taxed):
            run = shop(sink, tax).start(store=store, resume=True, checkpoint_every=2)
            await asyncio.sleep(10)
        correction, bad = await run.places()
        assert (correction.edit.event, bad.edit.event, bad.edit.version) == ("run.changed", "run.changed", None)
        assert max(amount for _, amount in rows()) > 200
        assert str(bad).endswith("before the edit (new code: tax)")
        assert "the code does not go back" in (await run.plan_going_back(correction)).notes[0]
        assert (await run.plan_going_back(bad)).notes == ()
        run = await run.go_back(bad)
        assert [*await run.places()] == [correction, bad]  # going back is no edit
        assert "given up" in (await run.plan_going_back(correction)).refused[0]
        await run.done()

    run_virtual(main())
    assert rows() == expected()


@pytest.mark.parametrize("edit", ["argument", "default"])
def test_a_start_with_other_settings_is_an_edit(edit, store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)

    async def main():
        shop(sink).start(store=store, resume=True)
        await asyncio.sleep(10)
        graph = shop(sink, minimum=90 if edit == "default" else 10)
        run = graph.start(graph.config_class(minimum=90), store=store, resume=True)
        await asyncio.sleep(20)
        (place,) = await run.places()
        await (await run.go_back(place)).done()

    run_virtual(main())
    assert rows() == expected()


def test_a_run_goes_back_twice_in_a_row_and_after_its_end(store, tmp_path):
    sink, rows = ledger("csv", tmp_path)

    async def main():
        run = await ruined(shop(sink), store)
        (place,) = await run.places()
        run = await run.go_back(place)
        await asyncio.sleep(5)
        run = await run.go_back(place)
        await asyncio.sleep(5)
        await run.configure(minimum=95)
        await run.done()
        run = await run.go_back((await run.places())[0])
        await run.done()

    run_virtual(main())
    assert rows() == expected()


def test_the_good_settings_outlast_a_crash_and_an_earlier_good_edit_stays(store, tmp_path):
    sink, rows = ledger("jsonl", tmp_path)

    async def main():
        run = shop(sink).start(store=store, checkpoint_every=2)
        await asyncio.sleep(4.5)
        await run.configure(minimum=50)
        await asyncio.sleep(10)
        await run.configure(minimum=0)
        await asyncio.sleep(10)
        await run.stop()
        run = shop(sink).start(store=store, resume=True)
        await asyncio.sleep(5)
        await (await run.go_back((await run.places())[0])).stop()
        await shop(sink).start(store=store, resume=True).done()

    run_virtual(main())
    assert rows() == expected("amount >= CASE WHEN n <= 4 THEN 10 ELSE 50 END")


def test_a_failed_run_goes_back(store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)

    def fussy(order):
        if order["amount"] == 3:
            raise ValueError("too small")
        return taxed(order)

    async def main():
        run = await ruined(shop(sink, fussy), store)
        with pytest.raises(RunFailedError):
            await run.done()
        await (await run.go_back((await run.places())[0])).done()

    run_virtual(main())
    assert rows() == expected()


def test_a_savepoint_is_a_place_and_brings_its_settings_and_tuning(store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)

    async def main():
        run = shop(sink).start(store=store, checkpoint_every=2)
        await asyncio.sleep(5)
        await run.savepoint("good")
        await run.tune("orders", speed=2)
        await run.configure(minimum=0)
        await asyncio.sleep(10)
        (place,) = [each for each in await run.places() if each.edit is None]
        assert (place.name, place.kept_until) == ("good", None)
        assert "tune.orders.speed: 2 → as in the code" in (await run.plan_going_back("good")).changes
        run = await run.go_back("good")
        assert run.status().tunable["orders"]["speed"] == 1
        await run.done()

    run_virtual(main())
    assert rows() == expected()


def test_the_plan_says_when_two_edits_share_a_checkpoint(store, tmp_path):
    async def main():
        run = shop(sw.Count("ledger")).start(store=store)
        await asyncio.sleep(1)
        await run.configure(minimum=50)
        await run.configure(minimum=0)
        plans = [await run.plan_going_back(place) for place in await run.places()]
        await run.stop()
        return plans

    second, first = run_virtual(main())
    assert (second.settings, first.settings, first.notes) == ({"minimum": "50"}, {"minimum": "10"}, ())
    assert "no checkpoint came between" in second.notes[0]


def test_a_source_that_cannot_replay_refuses_unless_the_user_insists(store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)
    queue = sw.Queue("orders")

    async def main():
        run = shop(sink, source=queue).start(store=store, checkpoint_every=0.05)
        await until(run.status, lambda status: status.checkpoint.last_id, during=run)
        await run.configure(minimum=0)
        for order in ORDERS[:5]:
            await queue.put(order)
        await until(rows, lambda found: len(found) == 5)
        (place,) = await run.places()
        plan = await run.plan_going_back(place)
        assert (plan.can_insist, "cannot go back to" in str(plan)) == (True, True)
        with pytest.raises(StateError, match="orders cannot send again"):
            await run.go_back(place)
        assert (run.status().state, run.config.minimum, sw.runs()["shop"]) == ("running", 0, run)
        run = await run.go_back(place, allow_changed=True)
        assert run.config.minimum == 10
        await run.stop()

    asyncio.run(main())
    assert len(rows()) == 5


def test_insisting_is_not_offered_for_a_generator(store):
    async def main():
        once = sw.Replay("orders", iter(ORDERS), time="n", speed=1)
        run = await ruined(shop(sw.Count("ledger"), source=once), store)
        plan = await run.plan_going_back((await run.places())[0])
        with pytest.raises(StateError, match="orders cannot continue there"):
            await run.go_back(plan.place, allow_changed=True)
        await run.done()
        return plan

    plan = run_virtual(main())
    assert (plan.can_insist, len(plan.refused)) == (False, 1)


def test_a_source_acknowledges_as_ever_and_so_going_back_is_refused(store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)
    server = Server(log=ORDERS[:5])

    async def main():
        run = shop(sink, source=Feed(server, Forgetting)).start(store=store, checkpoint_every=2)
        await asyncio.sleep(5)
        await run.configure(minimum=0)
        server.splits["log"] += ORDERS[5:12]
        await asyncio.sleep(5)
        assert server.oldest == 12
        with pytest.raises(StateError, match="acknowledged"):
            await run.go_back((await run.places())[0])
        assert run.status().state == "running"
        await run.drain()

    run_virtual(main())
    assert rows() == expected("n BETWEEN 1 AND 11")


def test_a_file_that_no_longer_has_the_items_refuses(store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)
    orders = tmp_path / "orders.jsonl"
    orders.write_text('{"n": 1, "amount": 50}\n')

    async def main():
        graph = shop(sink, source=JSONLines("orders", orders))
        await graph.start(store=store, at_end="suspend").done()
        with orders.open("a") as file:
            file.write('{"n": 2, "amount": 1}\n')
        run = graph.start(graph.config_class(minimum=0), store=store, resume=True)
        await run.done()
        orders.write_text("")
        plan = await run.plan_going_back((await run.places())[0])
        with pytest.raises(StateError, match="for good"):
            await run.go_back(plan.place)
        return plan

    assert "cannot send all" in run_virtual(main()).sources[0].sentence
    assert len(rows()) == 2


@pytest.mark.parametrize("kind", ["sqlite", "jsonl"])
def test_a_ledger_that_was_written_anew_refuses_while_the_run_goes_on(kind, store, tmp_path):
    sink, rows = ledger(kind, tmp_path, mode="replace")

    async def main():
        await (await ruined(shop(sink), store)).suspend()
        run = shop(sink).start(store=store, checkpoint_every=2)
        await asyncio.sleep(20)
        with pytest.raises(StateError, match="the output lacks"):
            await run.go_back((await run.places())[0])
        assert run.status().state == "running"
        await run.done()

    run_virtual(main())
    assert rows() == expected()


def test_an_emptied_ledger_refuses_unless_the_user_insists(store, tmp_path):
    sink, rows = ledger("sqlite", tmp_path)

    async def main():
        run = await ruined(shop(sink), store)
        await run.suspend()
        with closing(sqlite3.connect(tmp_path / "ledger.db")) as db, db:
            db.execute("DELETE FROM ledger")
        plan = await run.plan_going_back((await run.places())[0])
        assert (plan.can_insist, "the output lacks" in plan.refused[0]) == (True, True)
        await (await run.go_back(plan.place, allow_changed=True)).done()

    run_virtual(main())
    assert rows() == expected("amount >= 10 AND n > 10")


def test_a_start_that_refuses_after_all_leaves_the_work_to_be_resumed(store, tmp_path):
    sink, rows = ledger("csv", tmp_path, mode="replace")

    async def main():
        await (await ruined(shop(sink), store)).suspend()
        run = shop(sink).start(store=store, checkpoint_every=2)  # it writes the same first files again
        await asyncio.sleep(20)
        with pytest.raises(RunFailedError, match="another run has begun"):
            await run.go_back((await run.places())[0])
        await shop(sink).start(store=store, resume=True).done()

    run_virtual(main())
    assert rows() == expected()


@pytest.mark.parametrize("kind", ["sqlite", "csv", "jsonl"])
def test_plans_leave_a_working_ledger_alone(kind, store, tmp_path):
    sink, rows = ledger(kind, tmp_path)

    async def main():
        run = shop(sink).start(store=store, checkpoint_every=2)
        await asyncio.sleep(10.5)
        await run.configure(minimum=0)
        for _ in range(5):
            await asyncio.sleep(3)  # not a wait: the ledger grows between the plans
            assert not (await run.plan_going_back((await run.places())[0])).refused
        await run.done()

    run_virtual(main())
    assert rows() == expected("amount >= 10 OR n > 10")


def test_only_the_newest_run_of_a_name_goes_back_so_a_second_click_does_nothing(store):
    async def main():
        run = await ruined(shop(sw.Count("ledger")), store)
        (place,) = await run.places()
        new, refusal = await asyncio.gather(run.go_back(place), run.go_back(place), return_exceptions=True)
        assert "a newer run" in str(refusal)
        assert (sw.runs()["shop"], new.status().state) == (new, "running")
        await new.stop()

    run_virtual(main())


def test_secrets_stay_and_a_file_with_the_ruinous_value_is_named(store, tmp_path):
    class Settings(sw.Config):
        minimum: int = sw.live(10)
        key: SecretStr = sw.live(SecretStr(""))

    file = tmp_path / "shop.toml"
    file.write_text('minimum = 10\nkey = "first-secret"')

    async def main():
        run = shop(sw.Count("ledger")).start(Settings.load(file), store=store)
        await asyncio.sleep(1)
        file.write_text('minimum = 0\nkey = "second-secret"')
        await run.reload()
        plan = await run.plan_going_back((await run.places())[0])
        run = await run.go_back(plan.place)
        await run.stop()
        return plan, run.config

    plan, config = run_virtual(main())
    assert (config.minimum, config.key.get_secret_value()) == (10, "second-secret")
    assert "shop.toml still has minimum = 0" in plan.notes[0]
    assert "-secret" not in str(asdict(plan))
    assert not any(b"-secret" in each.read_bytes() for each in tmp_path.glob("state.db*") if each.is_file())


def test_a_setting_that_the_code_no_longer_has_does_not_come_back(store):
    def graph(*conditions):
        steps = sw.Filter("large", sw.col("amount") >= sum(sw.setting(name, 1) for name in conditions))
        return sw.Graph("shop", sw.Replay("orders", ORDERS, time="n", speed=1) >> steps >> sw.Count("ledger"))

    async def main():
        await (await ruined(graph("minimum", "extra"), store)).suspend()
        run = graph("minimum").start(store=store, resume=True)
        await asyncio.sleep(1)
        run = await run.go_back((await run.places())[-1])
        await run.stop()
        return run.config.public()

    assert run_virtual(main()) == {"minimum": 1}


def test_a_service_gives_its_command_and_reads_its_file_for_a_savepoint(store, tmp_path):
    graph, file = shop(sw.Count("ledger")), tmp_path / "shop.toml"
    file.write_text("minimum = 10")
    stated = graph.config_class.load(file)

    async def main():
        run = graph.start(stated, store=store)
        offer_ways_back(run, store, lambda name, _: f"run --resume {name}", stated)
        await asyncio.sleep(1.5)
        await run.savepoint("good")
        plan = await run.plan_going_back("good")
        assert (plan.notes, plan.sources[0].items) == ((), 0)
        file.write_text("minimum = 20")
        plan = await run.plan_going_back("good")
        assert (plan.settings, plan.command) == ({"minimum": "20"}, "run --resume good")
        with pytest.raises(StateError, match=r"is a service.*run --resume good"):
            await run.go_back("good")
        await run.stop()

    run_virtual(main())


def test_wrong_places_and_runs_without_a_store_get_clear_errors(store):
    async def main():
        run = shop(sw.Count("ledger")).start()
        assert len(await run.places()) == 0
        with pytest.raises(ValueError, match="store="):
            await run.go_back("x")
        await run.stop()
        run = await ruined(shop(sw.Count("ledger")), store)
        with pytest.raises(ValueError, match=r"no place 'typo'.*_edit-"):
            await run.go_back("typo")
        with pytest.raises(TypeError, match=r"run\.places"):
            await run.go_back(0)
        with pytest.raises(StateError, match="cannot be the name"):
            await run.savepoint((await run.places())[0].name)
        await run.stop()

    run_virtual(main())


def test_a_run_in_a_thread_goes_back_in_real_time_also_when_asked_over_http_first(tmp_path):
    sink, rows = ledger("sqlite", tmp_path)

    async def main():
        run = shop(sink, speed=1e-3).start(store=f"{tmp_path}/state/", host="thread")
        await until(run.status, lambda status: status.checkpoint.last_id, during=run)
        await run.configure(minimum=0)
        await run.tune("orders", speed=1e6)
        await until(rows, lambda found: len(found) > 5)
        await run.done()
        place = (await run.places())[-1]
        run = await run.go_back(place)
        assert run.execution.host == "thread"
        with run.serve() as server:
            attached = sw.attach(server.url, token=server.token)
            assert await attached.places() == await run.places()
            assert (await attached.plan_going_back(place)).settings == {"minimum": "10"}
            with pytest.raises(StateError, match=rf"run this there: .*go_back\('{place.name}'\)"):
                await attached.go_back(place)
            with pytest.raises(ValueError, match="no place"):
                await attached.plan_going_back("typo")
            attached.detach()
        await run.tune("orders", speed=1e6)
        await run.done()

    asyncio.run(main())
    assert rows() == expected()


def test_the_run_that_has_gone_back_is_named_to_those_who_still_hold_the_old_one(store, monkeypatch):
    said = []
    monkeypatch.setattr(any_run, "say_under_the_cell", lambda _run, text, **_: said.append(text))

    async def main():
        old = await ruined(shop(sw.Count("ledger")), store)
        new = await old.go_back((await old.places())[0])
        await old.configure(minimum=3)
        await new.done()

    run_virtual(main())
    assert said[0].endswith('sw.runs()["shop"] is the run that has replaced it')
