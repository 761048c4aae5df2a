"""What `bundle` takes along, names and refuses, and what `deploy` and `run` make of its folder."""

import json
import sqlite3
import tomllib
from contextlib import closing

import pytest

from tests.cli.bundle.users import IMPORTS, all_text, graph_of, save, try_it, typed

pytestmark = pytest.mark.systems

BUNDLE = "bundle shop.ipynb --to shop"
DEPLOY = "deploy kubernetes shop/ --image shop:1"
PLAIN = f"graph = {graph_of('str')}"


def manifest(folder):
    return json.loads((folder / "shop" / "bundle.json").read_text())


def test_a_second_bundle_keeps_what_was_edited_and_renews_the_rest(tmp_path):
    shop = tmp_path / "shop"
    save(tmp_path, "from old import f", f"graph = {graph_of('f')}", files={"old.py": "f = abs"})
    assert "warning" not in typed(tmp_path, BUNDLE)
    wheel = all_text(shop / "wheels")
    for name in ("app.py", "Dockerfile"):
        (shop / name).write_text("mine")
    save(tmp_path, PLAIN)
    said = typed(tmp_path, BUNDLE, anew=True)
    assert (shop / "app.py").read_text() == (shop / "Dockerfile").read_text() == "mine"
    assert "shop/app.py.new" in said
    assert [file.name for file in shop.glob("*.new")] == ["app.py.new"]
    assert not (shop / "old.py").exists()
    assert all_text(shop / "wheels") == wheel
    (shop / "app.py.new").replace(shop / "app.py")
    said = typed(tmp_path, BUNDLE)
    assert "app.py" not in said
    assert try_it(shop, said) == ["1", "2", "3"]


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize(
    ("file", "spec"),
    [
        ("src/flow.py", "src/flow.py:make"),
        ("app.py", "app:make"),
        ("my-flow.py", "my-flow.py:make"),
        ("a/b.py", "a.b:make"),
    ],
)
def test_a_function_in_a_file_is_bundled_with_its_configuration(tmp_path, file, spec):
    code = f"{IMPORTS}\nclass S(sw.Config):\n    k: int\ndef make(s):\n    return {graph_of('lambda n: n * s.k')}"
    save(tmp_path, files={file: code, "s.json": '{"k": 3}'})
    said = typed(tmp_path, f"bundle {spec} --config s.json --to shop")
    assert "warning" not in said
    assert try_it(tmp_path / "shop", said) == [3, 6, 9]


def test_settings_reach_the_file_and_secrets_are_only_named(tmp_path):
    save(
        tmp_path,
        """
        import os
        class Shop(sw.Config):
            api: c.WebServer
            kafka: c.KafkaServer
            rules: list[dict[str, float]] = []
            least: int = 3
        key = os.environ["SHOP_KEY"]
        def f(row): return key, os.getenv("REGION"), os.environ["LATER"]
        fixed = c.HTTP("fixed", c.WebServer(address="http://127.0.0.1:9/a?kind=all", headers={"Accept": "text/csv"}))
        orders = c.HTTP("orders", lambda shop: shop.api, config=Shop)
        graph = sw.Graph("shop", orders >> sw.Map("f", f) >> sw.Collect("all"), fixed >> sw.Count("n"))
        """,
        "%env OTHER_TOKEN=hush-1",
        """
        word = "hush-2"
        options = {"client.rack": "a", "ssl.key.password": "hush-3"}
        kafka = c.KafkaServer(address="127.0.0.1:9", user="ada", password=word, options=options)
        graph.start(Shop(api="http://127.0.0.1:9/b?status=open", kafka=kafka, rules=[{"a b": 1.5}]))
        """,
    )
    said = typed(tmp_path, BUNDLE, SHOP_KEY="hush-4")
    assert all(name in said for name in ("SHOP_KEY", "REGION", "LATER", "kafka.password", "all is a Collect"))
    assert tomllib.loads((tmp_path / "shop" / "config.toml").read_text()) == {
        "schema_version": 1,
        "api": {"address": "http://127.0.0.1:9/b?status=open"},
        "kafka": {"address": "127.0.0.1:9", "user": "ada", "options": {"client.rack": "a"}},
        "rules": [{"a b": 1.5}],
    }
    assert manifest(tmp_path)["variables"] == {"SHOP_KEY": True, "LATER": True, "REGION": False}
    assert manifest(tmp_path)["secrets"] == ["kafka.password", "kafka.options"]
    assert manifest(tmp_path)["extras"] == ["cli", "ops", "web"]
    assert "set the variable SHOP_KEY" in typed(tmp_path, DEPLOY, code=78)
    said += typed(tmp_path, DEPLOY, SHOP_KEY="hush-4")
    assert said.count("all is a Collect") == 2
    assert all(name in all_text(tmp_path / "shop" / "kubernetes") for name in ("SHOP_KEY", "kafka.password"))
    assert "hush-" not in said + all_text(tmp_path / "shop")


def test_code_with_a_secret_is_refused_with_its_line(tmp_path):
    source = "c.Redis('r', c.RedisServer(address='redis://127.0.0.1:9', password=word), 's')"
    files = {"own.py": "f = str\nAPI_KEY = 'hush-2'"}
    save(tmp_path, "from own import f\n\nword = 'hush-1'", f"graph = {graph_of('f', source)}", files=files)
    said = typed(tmp_path, BUNDLE, code=78)
    assert "cell 2 of shop.ipynb, line 3" in said
    assert "own.py, line 2" in said
    assert "hush-" not in said
    assert not (tmp_path / "shop").exists()


def test_a_setting_that_only_looks_secret_is_deployed_if_its_line_says_so(tmp_path):
    save(tmp_path, "class S(sw.Config):\n    token: str", PLAIN, "graph.start(S(token='coin'))")
    assert "lacks the setting token" in typed(tmp_path, BUNDLE)
    (tmp_path / "shop" / "config.toml").write_text("token = 'coin'")
    assert "# not a secret" in typed(tmp_path, DEPLOY, code=78)
    (tmp_path / "shop" / "config.toml").write_text("token = 'coin'  # not a secret")
    typed(tmp_path, DEPLOY)


def test_an_open_database_goes_along_whole_and_what_cannot_be_seen_is_named(tmp_path):
    code = """
        import os, pickle, sqlite3
        db, log = sqlite3.connect("rates.db"), sqlite3.connect("log.db")
        log.execute("create table if not exists t (n)")
        [[k]] = db.execute("select sum(n) from t")
        def later(): return os.listdir("pictures"), open("key.txt"), open("logins.csv"), log
        class Model: pass
        pickle.loads(pickle.dumps(Model()))
        display(k)
    """
    files = {"pictures/a.png": "", "key.txt": "hush", "logins.csv": "user,password"}
    save(tmp_path, code, f"graph = {graph_of('lambda n: n * k')}", files=files, tags={2: "service-include"})
    with closing(sqlite3.connect(tmp_path / "rates.db")) as database:
        database.executescript("pragma journal_mode=wal; create table t (n); insert into t values (2), (3)")
        said = typed(tmp_path, BUNDLE)
    for words in ("--include pictures", "reads key.txt", "reads logins.csv", "removed log.db", "notebook's Model"):
        assert words in said
    assert try_it(tmp_path / "shop", said) == [5, 10, 15]


def test_a_script_that_starts_its_graph_is_not_run_and_its_options_are_named(tmp_path):
    start = "graph.run_to_end(at_end='suspend')"
    save(tmp_path, files={"a.py": f"{IMPORTS}\n{PLAIN}\n{start}"})
    assert "a.py, line 4 starts the graph at each import" in typed(tmp_path, "bundle a.py --to shop", code=78)
    save(tmp_path, files={"a.py": f"{IMPORTS}\n{PLAIN}\nif __name__ == '__main__': {start}"})
    assert "a.py, line 4 starts the graph with options" in typed(tmp_path, "bundle a.py --to shop")
    assert not (tmp_path / "out.jsonl").exists()


def test_the_variables_of_postgresql_are_named(tmp_path):
    save(tmp_path, "sw.Graph('shop', sw.Replay('r', []) >> c.PostgresTable('t', 'postgresql://127.0.0.1:9/a', 't'))")
    assert "variable PGPASSWORD" in typed(tmp_path, BUNDLE, PGPASSWORD="hush-1")
    assert "psycopg-binary==" in (tmp_path / "shop" / "requirements.txt").read_text()


def test_a_connector_brings_its_library_and_none_of_its_optional_ones(tmp_path):
    save(tmp_path, graph_of("str", "c.Redis('r', 'redis://127.0.0.1:9', 's')"))
    typed(tmp_path, BUNDLE)
    pinned = (tmp_path / "shop" / "requirements.txt").read_text()
    assert [name for name in ("hiredis", "opentelemetry", "jupyter", "numpy") if name in pinned] == ["hiredis"]


def test_each_file_goes_along_or_is_named(tmp_path):
    home = tmp_path / "home"
    names = ("plain.txt", "token.txt", "../above.txt", "full.txt", "live.log", "large.txt", "by-name/1.txt", "out/old")
    code = f"""
        from pathlib import Path
        names = ["plain", "token", "../above", "{home}" + "/full"]
        texts = [Path(name + ".txt").read_text() for name in names]
        old = Path("out/old")
        old.unlink(missing_ok=True)
        sink = c.JSONLinesFile("out", old)
        live = c.Lines("a", "live.log", follow=True)
        sources = sw.Replay("r", texts), live, c.Lines("b", "large.txt"), c.Lines("c", "no")
        graph = sw.Graph("shop", *(source >> sink for source in sources))
    """
    save(home, code, files=dict.fromkeys(names, "text"))
    with (home / "large.txt").open("ab") as large:
        large.truncate(200_000_000)
    said = typed(home, f"{BUNDLE} --include by-name")
    assert manifest(home)["data"] == ["by-name/1.txt", "plain.txt"]
    assert (home / "shop" / "out").is_dir()
    reasons = {"token.txt": "secret", "above.txt": "does not move", "full.txt": "does not move", "live.log": "followed"}
    for name, why in (reasons | {"large.txt": "100 MB", "reads no": "missing", "out/old": "each start"}).items():
        assert any(name in line and why in line for line in said.splitlines()), name


def test_a_missing_setting_is_named_and_deploy_waits_for_it(tmp_path):
    graph = graph_of("lambda n, s: n * s.factor", options=", config=S")
    save(tmp_path, "class S(sw.Config):\n    factor: int", f"graph = {graph}")
    assert "lacks the setting factor" in typed(tmp_path, BUNDLE)
    assert "factor" in typed(tmp_path, DEPLOY, code=78)
    assert "--config" in typed(tmp_path / "shop", "deploy kubernetes app:graph --image shop:1 --to k", code=78)
    (tmp_path / "shop" / "config.toml").write_text("factor = 2")
    typed(tmp_path, DEPLOY)
    typed(tmp_path, "deploy prometheus shop")
    assert "factor = 2" in all_text(tmp_path / "shop" / "kubernetes")
    assert (tmp_path / "shop" / "prometheus" / "prometheus.yml").exists()


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(
    ("cell", "line", "words"),
    [
        (PLAIN, "bundle shop.ipynb --to .", "name a new folder"),
        (PLAIN, f"{BUNDLE} --include nothing", "--include nothing"),
        (PLAIN, "deploy systemd ./", "is not a bundle"),
        (f"graph = {{}}\nflow = {graph_of('lambda n: graph[n]')}", BUNDLE, "uses the variable graph"),
        (f"import app\ngraph = {graph_of('app.f')}", BUNDLE, "your module app"),
        (f"import os\nos.chdir('..')\ngraph = {graph_of('os.fspath')}", BUNDLE, "changes into the folder"),
        ("graph = " + graph_of("str", "c.Lines('l', 'config.toml')"), BUNDLE, "rename yours"),
    ],
)
def test_what_cannot_work_is_refused_and_nothing_is_written(tmp_path, cell, line, words):
    save(tmp_path, cell, files={"app.py": "f = str", "config.toml": "a = 1"})
    assert words in typed(tmp_path, line, code=None)
    assert not list(tmp_path.rglob("Dockerfile"))


def test_a_service_logs_what_it_leaves_out_of_a_notebook_as_json(tmp_path):
    save(tmp_path, "print(1)", PLAIN)
    lines = typed(tmp_path, "run shop.ipynb --checkpoint state", STREAMWEAVE_LOG="info").splitlines()
    [warning] = [each for each in map(json.loads, lines) if each["level"] == "warning"]
    assert "cell 2: print(1)" in warning["message"]
