"""Mutes, and what outlasts a restart."""

import asyncio
from contextlib import closing

import pytest

import streamweave_lab as sw
from streamweave_lab.recording.entries import MEMORY, RecordEntry, last_memory
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.incidents.ledger import KEPT
from streamweave_lab.status.incidents.memory import Memory
from tests.recording import shop as recorded
from tests.status.incidents.shop import between, brief, news, now, orders, shop, until, virtually
from tests.status.signals.looks import TODAY, around

LATER = between(40)


def refusing(is_on=LATER):
    return shop(refuses=lambda row: is_on() and row["id"] % 4)


def restarted(old, graph):
    """Start a graph with the memory of a run, as the record would carry it."""
    run = graph.start()
    run.execution.trends.inherit(last_memory([RecordEntry.of(MEMORY, 0, old.execution.trends.memory())]))
    return run


def test_a_mute_says_who_and_why_and_the_incident_warns_again_when_it_is_over():
    async def main():
        run = refusing().start()
        [incident] = await until(run, 70)
        with sw.acting("anna"):
            await run.mute(incident, "1min", reason="known")
        return await until(run, 100), await until(run, 140), run.status()

    [muted], [loud], status = virtually(main)
    assert (muted.muted.by, muted.muted.reason, muted.is_alarming) == ("anna", "known", False)
    assert (loud.id, loud.is_alarming) == (muted.id, True)
    assert news(status) == [("began", "warning"), ("muted", "info"), ("worsened", "warning")]


def test_a_mute_also_holds_for_the_next_incident_of_its_kind_until_it_is_undone():
    async def main():
        run = refusing(lambda: 40 < now() < 80 or now() > 500).start()
        [first] = await until(run, 70)
        await run.mute(first, "1h")
        [second] = await until(run, 540, look=4)
        await run.unmute(second)
        return first, second, await until(run, 550)

    first, second, [third] = virtually(main)
    assert (second.id != first.id, second.is_alarming, third.is_alarming) == (True, False, True)


@pytest.mark.parametrize(
    "graph", [refusing, lambda: shop(blocks=LATER), lambda: shop(orders(rate=lambda: 0 if LATER() else 40))]
)
def test_a_level_that_is_declared_normal_ends_its_incident_for_good_also_after_a_restart(graph):
    async def main():
        run = graph().start()
        [incident] = await until(run, 90)
        ended = await run.mute(incident, normal=True)
        seen = [run.status().incidents, run.status().findings, await until(run, 200)]
        await run.stop()
        again = restarted(run, graph())
        return ended, seen, await until(again, 260), await again.incidents()

    ended, seen, after_restart, listed = virtually(main)
    assert (ended.ended is not None, seen, after_restart) == (True, [(), (), ()], ())
    assert [each.id for each in listed] == [ended.id]


def test_a_level_that_was_declared_normal_is_trouble_again_when_it_gets_worse():
    async def main():
        run = shop(refuses=lambda row: LATER() and (row["id"] % 10 < 6 or now() > 150)).start()
        [first] = await until(run, 90)
        await run.mute(first, normal=True)
        return first, await until(run, 190)

    first, [second] = virtually(main)
    assert (second.id != first.id, second.is_alarming) == (True, True)


def test_only_a_share_or_a_volume_can_be_normal():
    async def main():
        run = shop(orders(spoil=lambda row: row | {"at": row["at"] - 5}), max_age={"ledger": 1}).start()
        [incident] = await until(run, 20)
        with pytest.raises(ValueError, match="is not about a share or a volume"):
            await run.mute(incident, normal=True)

    virtually(main)


@pytest.mark.parametrize(
    "graph",
    [
        lambda: shop(refuses=lambda row: LATER() and row["id"] % 4 == 0),
        lambda: shop(orders(rate=lambda: 0 if LATER() else 40)),
    ],
)
def test_an_incident_goes_on_after_a_restart_with_its_id_and_its_mute(graph):
    async def main():
        run = graph().start()
        [incident] = await until(run, 90)
        await run.mute(incident, "1h", reason="known")
        await run.stop()
        again = restarted(run, graph())
        return incident, await until(again, 130), again.status()

    before, [after], status = virtually(main)
    assert (after.id, after.began, after.muted.reason) == (before.id, before.began, "known")
    assert news(status) == [("returned", "info")]


def test_new_code_is_compared_with_the_shares_of_the_code_before_when_a_cell_runs_again():
    def graph(keeps):
        return sw.Graph(
            "shop", sw.Replay("rows", range(10**5), every=0.025) >> sw.Filter("kept", keeps) >> sw.Count("out")
        )

    async def main():
        run = graph(lambda n: n % 10).start()
        await until(run, 40)
        again = graph(lambda n: n % 2).start(resume=True)
        return await until(again, 80)

    [incident] = virtually(main)
    assert (brief([incident]), incident.after.kind) == ([("change", "changed share", "kept")], "code")


def test_the_oldest_changes_are_forgotten_first():
    watch = around()
    old = [IncidentStatus(str(n), "hot key", "it", "change" if n else "trouble", "", n, n + 1) for n in range(KEPT + 1)]
    watch.judge.inherit(Memory(TODAY, tuple(old)), TODAY)
    watch.look()
    assert {each.id for each in old} - {each.id for each in watch.judge.ledger.incidents} == {"1"}


@pytest.mark.usefixtures("patient_record")
@pytest.mark.parametrize("record", [True, "100kB"])
def test_the_record_carries_a_failure_through_later_runs(tmp_path, record):
    with closing(sw.SqliteStore(tmp_path / "state.db")) as store:
        failed = recorded.ended(recorded.shop({"cost": 2}), store, record=record)
        recorded.shop({"price": 1}).run_to_end(store=store)
        last = recorded.ended(recorded.shop({"price": 1}), store, record=record)
        [stored] = sw.read_record(store).incidents
    assert [*asyncio.run(last.incidents(since="24h"))] == [stored]
    assert (stored.id, stored.node, stored.ended is not None) == (failed.status().incidents[0].id, "read", True)


def test_undoing_normal_brings_the_incident_back():
    async def main():
        run = shop(refuses=lambda row: LATER() and row["id"] % 4 == 0).start()
        [incident] = await until(run, 90)
        await run.mute(incident, normal=True)
        quiet = await until(run, 170)
        await run.unmute(incident)
        return quiet, await until(run, 180)

    quiet, again = virtually(main)
    assert (quiet, brief(again), again[0].is_alarming) == ((), [("trouble", "refused items", "parse")], True)


def test_the_same_mistake_in_a_later_edit_is_another_incident_which_names_that_edit():
    async def main():
        run = shop().start()
        for at, least in [(30, 2.0), (70, 0.0), (140, 3.0)]:
            await until(run, at)
            await run.configure(least=least)
        await until(run, 180)
        return await run.incidents()

    assert [(each.after.version, each.began // 10) for each in virtually(main)] == [(4, 14), (2, 3)]


def test_another_cause_at_the_same_node_does_not_overwrite_an_incident_that_has_just_ended():
    def spoil(row):
        return row | {"at": min(row["at"], 170)}

    async def main():
        run = shop(orders(rate=lambda: 0 if between(40, 80)() else 40, spoil=spoil)).start()
        await until(run, 220)
        return await run.incidents()

    assert [each.cause for each in virtually(main)] == ["same time", "silent source"]


def test_a_restart_during_an_incident_is_not_blamed_for_it():
    async def main():
        run = refusing().start()
        await until(run, 90)
        await run.stop()
        again = restarted(run, refusing())
        again.execution.events.add("run.changed", "new code: parse", code="new_code")
        return await until(again, 130)

    [incident] = virtually(main)
    assert (incident.after, incident.began < 60, "this began" in incident.sentence) == (None, True, False)


def test_the_memory_that_the_record_reads_is_renewed_ever_more_rarely():
    async def main():
        run, times = shop(orders(rate=lambda: 1)).start(), set()
        for seconds in range(2, 200, 2):
            await until(run, seconds)
            times.add(run.execution.trends.remembered.at)
        return times

    assert 8 <= len(virtually(main)) <= 12
