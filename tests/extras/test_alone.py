"""Each extra works in an environment that has nothing but what it installs, and says what is missing for the rest."""

from pathlib import Path

import pytest

from tests.extras.alone import run
from tests.sketches import needs_sketches

pytestmark = pytest.mark.systems

GRAPH = """
import streamweave_lab as sw

def doubled(n):
    return 2 * n

graph = sw.Graph("doubles", sw.Replay("numbers", range(1000)) >> sw.Map("double", doubled) >> sw.Count("counted"))
"""

SETTINGS = """
import streamweave_lab as sw

class Settings(sw.Config):
    speed: float = sw.live(1.0)

def faster(n, settings):
    return n * settings.speed

graph = sw.Graph("set", sw.Replay("numbers", [1]) >> sw.Map("faster", faster, config=Settings) >> sw.Count("counted"))
"""

CLI = "from streamweave_lab.cli.main import main; main(prog_name='streamweave-lab')"

ENDLESS = (
    GRAPH
    + """
from itertools import count
graph = sw.Graph("doubles", sw.Replay("numbers", count()) >> sw.Map("double", doubled) >> sw.Count("counted"))
run = graph.start(host="thread")
"""
)


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Files to work on, and a store with a checkpoint."""
    tmp_path = tmp_path_factory.mktemp("alone")
    (tmp_path / "doubles.py").write_text(GRAPH)
    (tmp_path / "set.py").write_text(SETTINGS)
    (tmp_path / "set.toml").write_text("schema_version = 1\nspeed = 2.0\n")
    (tmp_path / "data.csv").write_text("n\n1\n2\n")
    made = run((), GRAPH + "graph.run_to_end(store=sw.SqliteStore('state.db'))", cwd=tmp_path)
    assert made.returncode == 0, made.stderr
    return tmp_path


@pytest.mark.one_case_in(9)
@pytest.mark.parametrize(
    ("extra", "program", "said"),
    [
        ("", "run = graph.run_to_end(store=sw.SqliteStore('other.db')); print(run['counted'].count)", "1000"),
        ("", "run = graph.run_to_end(store=sw.FolderStore('state')); print(run['counted'].count)", "1000"),
        ("", "print(graph.mermaid(), graph.svg(), graph)", "doubles"),
        (
            "",
            """
rows = sw.connectors.CSV('rows', 'data.csv')
sw.Graph('rows', rows >> sw.connectors.JSONLinesFile('out', 'out.jsonl')).run_to_end()
print(open('out.jsonl').read())
""",
            '{"n":"2"}',
        ),
        ("", "sw.testing.check_logic(sw.Map('double', doubled), range(9)); print('kept')", "kept"),
        ("flights", "print(sw.connectors.NYCFlights('flights', limit=2).total)", "2"),
        ("folders", "graph.run_to_end(store=sw.FolderStore('memory://state')); print('kept')", "kept"),
        (
            "host",
            """
readings = sw.connectors.HostMetrics('host', limit=1, every=0.01)
print(sw.Graph('host', readings >> sw.Collect('all')).run_to_end()['all'].items)
""",
            "HostReading",
        ),
        pytest.param(
            "sketches",
            """
half = sw.Window('half', sw.quantiles(float, 0.5), sw.Counting(items=3))
print(sw.Graph('q', sw.Replay('n', [1, 2, 3]) >> half >> sw.Collect('all')).run_to_end()['all'].items)
""",
            "2.0",
            marks=needs_sketches,
        ),
        (
            "workers",
            """
double = sw.Map('double', lambda n: 2 * n, workers=1)
print(sw.Graph('w', sw.Replay('n', [21]) >> double >> sw.Collect('all')).run_to_end()['all'].items)
""",
            "42",
        ),
        ("console", "print(sw.console(graph.run_to_end())._repr_mimebundle_())", "text/plain"),
    ],
)
def test_a_program_needs_only_the_extra_of_its_feature(folder: Path, extra: str, program: str, said: str):
    done = run((extra,) if extra else (), GRAPH + program, cwd=folder)
    assert said in done.stdout, done.stderr


MINE = """
import socket
listening = socket.create_server(("127.0.0.1", 0))
mine = f"http://127.0.0.1:{listening.getsockname()[1]}"
"""
"""An address of the program itself, for calls that should end before they ask anything of it."""

SERVED = (
    ENDLESS
    + """
import urllib.request
server = run.serve(port=0)
print(urllib.request.urlopen(server.url + "/ready").status)
print("numbers" in urllib.request.urlopen(server.url + "/metrics").read().decode())
log = sw.log_to("log.jsonl")
run.ask("stop").result(30)
log.close()
print("run.stopped" in open("log.jsonl").read())
"""
)


def test_ops_alone_serves_a_run_and_logs_it(folder: Path):
    done = run(("ops",), SERVED, cwd=folder)
    assert done.stdout == "200\nTrue\nTrue\n", done.stderr


@pytest.mark.one_case_in(8)
@pytest.mark.parametrize(
    "line",
    [
        "run doubles.py:graph",
        "run doubles.py:graph --checkpoint new.db --log info",
        "run set.py:graph --config set.toml --history set.journal",
        "validate doubles.py:graph --checkpoint new.db",
        "draw doubles.py:graph --as svg",
        "checkpoints list state.db",
        "diagnose --store state.db",
        "checkpoints rehearse state.db doubles.py:graph",
        "deploy kubernetes doubles.py:graph --to manifests --image flights:1",
        "deploy prometheus doubles.py:graph --to rules",
        "--help",
    ],
)
def test_every_command_for_this_machine_works_with_the_extra_cli_alone(folder: Path, line: str):
    done = run(("cli",), CLI, *line.split(), cwd=folder)
    assert done.returncode == 0, done.stderr


NEEDING = [
    ("graph.run_to_end().serve(port=0)", "ops"),
    ("graph.run_to_end().export(mine)", "otel"),
    ("sw.attach(mine)", "remote"),
    ("sw.console(graph.run_to_end())", "console"),
    ("graph.trace().plot()", "console"),
    ("graph.run_to_end()['counted'].to_pandas()", "pandas"),
    ("graph.trace().to_pandas()", "pandas"),
    ("sw.testing.strategies", "hypothesis"),
    ("sw.quantiles(float, 0.5)", "sketches"),
    ("sw.Map('double', lambda n: 2 * n, workers=1)", "workers"),
    ("sw.connectors.HostMetrics('host')", "host"),
    ("sw.connectors.NYCFlights('flights')", "flights"),
    ("sw.connectors.HTTP('api', 'http://127.0.0.1')", "web"),
    ("sw.FolderStore('memory://state')", "folders"),
    ("sw.connectors.KafkaTopic('out', 'localhost:9092', 'totals')", "kafka"),
    ("sw.connectors.Redis('in', 'localhost', 'clicks')", "redis"),
    ("sw.connectors.RedisStream('out', 'localhost', 'clicks')", "redis"),
    ("sw.connectors.Delta('in', '.')", "delta"),
    ("sw.PostgresStore('postgresql://')", "postgres"),
    ("sw.connectors.PostgresTable('table', 'postgresql://', 'rows')", "postgres"),
]
"""Features, and the extra that each needs."""

EACH = """
for program in sys.argv[1:]:
    try:
        exec(program)
        print("nothing")
    except Exception as error:
        print(type(error).__name__, str(error).splitlines()[-1])
"""


def test_without_the_extra_a_feature_names_it(folder: Path):
    done = run((), GRAPH + MINE + EACH, *(program for program, _ in NEEDING), cwd=folder)
    assert [line.partition(" ")[0] for line in done.stdout.splitlines()] == ["MissingExtraError"] * len(NEEDING)
    for said, (program, extra) in zip(done.stdout.splitlines(), NEEDING, strict=True):
        assert f'needs the extra "{extra}": ' in said, program


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(
    ("option", "extra"), [("--serve 0", "ops"), ("--watch-config", "ops"), ("--checkpoint memory://state", "folders")]
)
def test_validate_names_the_extra_that_run_would_miss(folder: Path, option: str, extra: str):
    line = f"validate set.py:graph --config set.toml {option}"
    done = run(("cli",), CLI, *line.split(), cwd=folder)
    assert f'needs the extra "{extra}": ' in done.stdout
    assert done.returncode in (75, 78)
