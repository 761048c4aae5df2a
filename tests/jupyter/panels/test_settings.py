"""The requests of the tab Settings and of the button Report, with real runs of every kind."""

import asyncio
import gc
import json
import weakref
from contextlib import asynccontextmanager
from itertools import count

import pytest

import streamweave_lab as sw
from streamweave_lab.http.server import routes as app
from streamweave_lab.jupyter.panels.settings import SettingsPanel
from streamweave_lab.jupyter.report.service import Reports
from streamweave_lab.jupyter.static_view import static_view
from tests.jupyter.plant import SECRET, Plant, plant
from tests.jupyter.runs import finished

pytestmark = pytest.mark.systems


class Page:
    def __init__(self, run):
        self.answers, self.ids = asyncio.Queue(), count()
        given = run, asyncio.get_running_loop(), self.receive
        self.settings, self.reports = SettingsPanel(*given), Reports(*given)

    def receive(self, content, buffers=()):
        self.answers.put_nowait(json.dumps({**content, "html": b"".join(buffers).decode()}, allow_nan=False))

    async def ask(self, verb, **options):
        (self.reports if verb == "report" else self.settings).handle({"do": verb, "id": next(self.ids), **options})
        answer = await asyncio.wait_for(self.answers.get(), 120)
        assert SECRET not in answer
        return json.loads(answer)

    async def form(self):
        form = (await self.ask("settings"))["form"]
        return form | {setting["name"]: setting for setting in form["settings"]}


def running(kind):
    return started(plant(), Plant(), kind, "check.out")


@asynccontextmanager
async def started(graph, config, kind, port):
    run = graph.start(config, **{"thread": {"host": "thread"}, "cluster": {"workers": 1}}.get(kind, {}))
    server = run.serve() if kind == "remote" else None
    shown = sw.attach(server.url, server.token) if server else run
    try:
        await shown.tap(port, 1)
        yield shown
    finally:
        await run.stop()
        if server:
            shown.detach()
            server.close()


@pytest.mark.parametrize("kind", ["local", "thread", "remote", "cluster"])
def test_a_change_is_applied_undone_refused_rolled_back_and_reported(kind, tmp_path):
    async def main():
        async with running(kind) as run:
            page = Page(run)
            assert (await page.form())["limit"]["limits"] == {"ge": 1, "le": 100}
            assert page.settings.updates() == {}
            entered = {"limit": "60", "tags": "x\ny", "output.path": "b", "share": None}
            done = await page.ask("settings-apply", entered=entered, why="too tight", seen=1)
            assert (done["outcome"], run.status().config.values["tags"]) == ("applied", ["x", "y"])
            assert page.settings.updates()
            form = await page.form()
            assert (form["before"], form["history"][0]["why"]) == (1, "too tight")
            assert form["history"][0]["who"].endswith("http" if kind == "remote" else "console")

            assert [name for name, *_ in form["history"][0]["changes"]] == ["limit", "tags", "output.path"]
            notes = (await page.ask("settings-restore", version=1, seen=2))["notes"]
            assert [note.partition(",")[0] for note in notes] == [
                "tags: no node takes it",
                "output.path: no node takes it",
            ]
            assert (await page.form())["limit"]["value"] == "50"

            wrong = await page.ask("settings-apply", entered={"limit": "nan", "weights": '{"a": "b"}'}, seen=3)
            assert list(wrong["problems"]) == ["limit", "weights"]
            worse = await page.ask("settings-apply", entered={"limit": "1"}, verify=100, seen=3)
            assert worse["outcome"] == "rolled_back"
            assert "check refuses" in worse["problems"][""][0]
            assert "<td>too tight</td>" in (await page.ask("report"))["html"]

            await run.drain()
            report = run.report(tmp_path / "run.html").read_text(encoding="utf-8")
            assert "<td>too tight</td>" in report
            assert "check refused" in report
            assert "On every edge, sent =" in report

    asyncio.run(main())


async def unchanged(item):
    await asyncio.sleep(0.01)
    return item


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(
    ("kind", "has_setting"),
    [("local", False), ("cluster", False), ("remote", False), ("remote", True), ("local", True), ("cluster", True)],
)
def test_arguments_of_nodes_are_changed_with_the_settings_as_one_version(kind, has_setting):
    least = sw.setting("least", -50, ge=-100, le=50) if has_setting else -50
    rows = sw.Replay("rows", [{"at": n} for n in range(10_000)], time="at", lag="2min")
    call = sw.MapAsync("tax", unchanged, concurrency=1, timeout=90)
    graph = sw.Graph("shop", rows >> sw.Filter("valid", sw.col("at") > least) >> call >> sw.Count("out"))
    in_code = {"rows.lag": "2min", "rows.idle_after": None, "tax.concurrency": "1", "tax.timeout": "90s"}

    def arguments(form):
        return {each["name"].removeprefix("tune."): each["value"] for each in form["settings"] if each["node"]}

    async def main():
        async with started(graph, None, kind, "tax.out") as run:
            page = Page(run)
            form = await page.form()
            assert (arguments(form), form["tune.rows.lag"]["source"], form["version"]) == (in_code, "code", 1)
            assert form["settings"][0]["name"] == ("least" if has_setting else "tune.rows.lag")
            entered = {"tune.rows.lag": "70s", "tune.tax.concurrency": "2", "tune.tax.timeout": None}
            entered |= {"least": "0.5"} if has_setting else {}
            wrong = await page.ask("settings-apply", entered=entered | {"tune.rows.lag": "5 months"}, seen=1)
            assert list(wrong["problems"]) == ["tune.rows.lag"]

            assert (await page.ask("settings-apply", entered=entered, why="slow", seen=1))["version"] == 2
            assert page.settings.updates()
            form = await page.form()
            assert {name: form[name]["value"] for name in entered} == entered
            assert [form[f"tune.{name}"]["source"] for name in in_code] == ["runtime", "code", "runtime", "runtime"]
            assert ["tune.tax.timeout", "90s", "not set"] in form["history"][0]["changes"]
            assert "<td>tune.rows.lag</td><td><code>70s</code>" in (await page.ask("report"))["html"]
            assert "Tuned: rows lag=70s, tax concurrency=2, tax timeout=None" in static_view(run.status())

            await page.ask("settings-restore", version=form["before"], seen=2)
            assert arguments(await page.form()) == in_code

    asyncio.run(main())


@pytest.mark.parametrize("wrong", [{"seen": 7}, {"verify": -1}, {"verify": "5"}, {"why": "x" * 501}])
def test_an_outdated_or_wrong_request_changes_nothing(wrong):
    async def main():
        async with running("local") as run:
            answer = await Page(run).ask("settings-apply", **{"entered": {"limit": "60"}, "seen": 1, **wrong})
            assert (answer["stage"], len(run.history)) == ("refused", 1)

    asyncio.run(main())


def test_an_older_server_gets_a_plain_form_and_a_detached_one_keeps_its_history(monkeypatch, tmp_path):
    app._description()  # it is cached, and must be made from the whole table
    monkeypatch.setattr(app, "TABLE", [each for each in app.TABLE if each.path != "/config/form"])

    async def main():
        async with running("remote") as run:
            page = Page(run)
            form = await page.form()
            assert "older" in form["note"]
            assert [each["name"] for each in form["settings"] if each["fixed"]] == ["lines", "output.key"]
            await page.ask("settings-apply", entered={"limit": "60", "mode": "exact", "tags": '["c"]'}, seen=1)
            assert (await page.form())["mode"]["value"] == "exact"
        assert len((await page.form())["history"]) == 2
        assert "The history is the last one known" in run.report(tmp_path / "run.html").read_text(encoding="utf-8")

    asyncio.run(main())


def test_an_ended_run_is_freed_and_still_has_its_form_and_report():
    runs = [finished()]

    async def main():
        page, run = Page(runs[0]), weakref.ref(runs[0])
        page.settings.end()
        page.reports.end()
        runs.clear()
        gc.collect()
        assert run() is None
        assert (await page.form())["limit"]["value"] == "10"
        assert (await page.ask("report"))["name"].startswith("sieve-")
        assert (await page.ask("settings-apply", entered={"limit": "5"}, seen=1))["stage"] == "refused"

    asyncio.run(main())


def test_an_ended_run_that_nobody_kept_has_its_values_without_a_history():
    async def main():
        await plant().start(Plant()).stop()
        await asyncio.sleep(0)
        gc.collect()
        page = Page(sw.runs()["plant"])
        assert (await page.form())["limit"]["value"] == "50"
        assert "only the Status" in (await page.ask("report"))["html"]
        sw.console(sw.runs()["plant"]).close()

    asyncio.run(main())
