"""A run on workers goes back, and a service gives the command that does."""

import asyncio
import os
import subprocess
from contextlib import closing

import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab.cli.service.back_command import back_command
from streamweave_lab.connectors import PostgresTable
from streamweave_lab.errors import StateError
from streamweave_lab.state.savepoint_returns import note_return
from streamweave_lab.state.store import Checkpoint
from tests.cli.commands.test_run import ended, said
from tests.cli.conftest import ROOT, start  # noqa: F401 - a fixture
from tests.cluster.forked import forked_workers
from tests.launch.ledgers import expected, ledger, overtaxed, shop, taxed
from tests.waiting import until

SERVICE = """
import os
from pathlib import Path
from tests.launch.ledgers import ledger, shop

graph = shop(ledger("sqlite", Path.cwd())[0], speed=int(os.environ.get("SPEED", 2)))
"""


def test_the_command_replaces_the_options_that_choose_the_state_and_shows_no_password(tmp_path):
    words = [
        "sw",
        "run",
        "my app.py",
        "--fresh",
        "--resume=a",
        "--again",
        "3",
        "--checkpoint",
        "postgresql://u:hush@h/d",
    ]
    with closing(sw.SqliteStore(":memory:")) as store:
        line = back_command(words, tmp_path, store, "g", "good", False)
        assert line.startswith(f"cd {tmp_path} && sw run 'my app.py' --checkpoint ")
        assert (line.endswith(" --resume good"), "hush" in line) == (True, False)
        note_return(store, "good", Checkpoint("g", 0, 1.0), 2.0)
        assert back_command(words, tmp_path, store, "g", "good", True).endswith("good --again 1 --allow-changed")


@pytest.mark.parametrize("where", [{}, {"workers": 1, "shards": 2}])
@forked_workers()
def test_a_run_with_its_store_and_ledger_in_postgres_goes_back(where, postgres):
    def rows():
        with psycopg.connect(postgres) as db:
            return sorted(db.execute("SELECT n, amount FROM ledger"))

    async def main():
        graph = shop(PostgresTable("ledger", postgres, "ledger"), speed=2)
        run = graph.start(store=postgres, checkpoint_every=0.2, **where)
        await run.started()
        await until(rows, during=run)
        await run.configure(minimum=0)
        await run.tune("orders", speed=1000)
        await run.done()
        assert set(rows()) - set(expected())
        run = await run.go_back((await run.places())[-1])
        await run.tune("orders", speed=1000)
        await run.done()

    with psycopg.connect(postgres) as db:
        db.execute("CREATE TABLE ledger (n bigint, amount bigint)")
    asyncio.run(main())
    assert rows() == expected()


@pytest.mark.long
@pytest.mark.parametrize("kind", ["sqlite", "jsonl"])
@forked_workers()
def test_a_run_on_workers_goes_back_past_a_ruinous_setting_and_bad_code(kind, tmp_path):
    sink, rows = ledger(kind, tmp_path)
    options = {"workers": 2, "shards": 2, "store": tmp_path / "state.db", "resume": True}

    async def grown(run):
        await run.started()
        count = len(rows())
        await until(rows, lambda found: len(found) > count + 3, during=run)

    async def main():
        run = shop(sink, speed=3).start(**options)
        await grown(run)
        await run.configure(minimum=0)
        await until(rows, lambda found: set(found) - set(expected()), during=run)
        (place,) = await run.places()
        plan = await run.plan_going_back(place)
        assert (plan.refused, plan.changes, "removes" in plan.sinks[0].sentence) == ((), ("minimum: 0 → 10",), True)
        run = await run.go_back(place)
        assert (run.spread.shards, run.config.minimum) == (2, 10)
        await run.checkpoint()
        run = shop(sink, overtaxed, speed=3).start(**options)
        await until(rows, lambda found: max(amount for _, amount in found) > 200, during=run)
        run = shop(sink, taxed, speed=1000).start(**options)
        await run.done()
        places = await run.places()
        assert [each.edit.event for each in places] == ["run.changed", "run.changed", "config.applied"]
        assert places[1].edit.summary == "new code: tax"
        await (await run.go_back(places[1])).done()

    asyncio.run(main())
    assert rows() == expected()


@pytest.mark.long
@pytest.mark.systems
@pytest.mark.parametrize("where", [(), ("--workers", "1", "--shards", "2")])
def test_the_command_of_a_killed_service_corrects_its_ledger(where, start, tmp_path):  # noqa: F811 - the fixture
    here = tmp_path / "here"
    (here / "app.py").write_text(SERVICE)
    (here / "shop.toml").write_text("minimum = 10")
    _, rows = ledger("sqlite", here)
    options = ("--config", "shop.toml", "--checkpoint", "state.db", "--serve", "0", "--token-file", "token", *where)
    options += ("--checkpoint-every", "0.2")

    async def ruin(url):
        run = sw.attach(url, token=(here / "token").read_text().strip())
        await until(rows)
        (here / "shop.toml").write_text("minimum = 0")
        assert (await run.reload()).applied
        await until(rows, lambda found: set(found) - set(expected()))
        await run.pause()
        plan = await run.plan_going_back((await run.places())[0])
        with pytest.raises(StateError, match="is a service") as refusal:
            await run.go_back(plan.place)
        assert plan.command in str(refusal.value)
        assert "shop.toml still has minimum = 0" in plan.notes[0]
        run.detach()
        return plan.command

    with start("run", "app:graph", *options) as service:
        try:
            command = asyncio.run(ruin(said(service, "served at ").split()[2]))
        finally:
            service.kill()
    for line in (command, f"{command} --again 1"):
        shell = subprocess.Popen(
            line,
            shell=True,
            env=os.environ | {"PYTHONPATH": str(ROOT), "SPEED": "1000"},
            stderr=subprocess.PIPE,
            text=True,
        )
        code, err = ended(shell)
        assert (code, "minimum: 0 → 10" in err) == (0, True), err
        assert rows() == expected()
