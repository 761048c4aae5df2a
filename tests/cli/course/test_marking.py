"""`course check` marks what students really hand in. Most tests use a small lesson with four exercises."""

import csv
import json
import re
import signal
import socket
from types import SimpleNamespace

import psutil
import pytest
from click.testing import CliRunner

from streamweave_lab.cli.course import hand_ins
from streamweave_lab.cli.course.handout import has_tag, install_cell, lessons, write_handout
from streamweave_lab.cli.course.installs import without_installs
from streamweave_lab.cli.main import main
from streamweave_lab.jupyter.lab.copies import read

TITLE = {"cell_type": "markdown", "source": "# Numbers\nin\nfive\nshort\nlines", "metadata": {}}
CHILD = """import os, pathlib, subprocess, sys
child = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(200)"], start_new_session={apart})
pathlib.Path({file!r}).write_text(f"{{os.getpid()}} {{child.pid}}")
"""


def code(source, *tags):
    return {"cell_type": "code", "source": source, "metadata": {"tags": tags}}


def check_of(number):
    return f"with exercise({number}):\n    expect('x', x(), {number})"


def solution(number):
    return f"x = lambda: {number}"


def heading(number):
    return TITLE | {"source": f"## Exercise {number}"}


def save(path, *cells):
    path.parent.mkdir(parents=True, exist_ok=True)
    cells = [code(cell) if isinstance(cell, str) else cell for cell in cells]
    path.write_text(json.dumps({"cells": cells, "metadata": {"kernelspec": {"name": "python"}}}))


@pytest.fixture
def folder(tmp_path, monkeypatch):
    lesson = tmp_path / "notebooks/teach/numbers.ipynb"
    save(lesson, TITLE, *(cell for n in range(1, 5) for cell in (heading(n), code(check_of(n), "check"))))
    monkeypatch.setattr(hand_ins, "lessons", lambda: [lesson])
    monkeypatch.setattr(hand_ins, "_own_lines", hand_ins._own_lines.__wrapped__)
    (tmp_path / "in").mkdir()
    return tmp_path / "in"


def check(folder, *options):
    return CliRunner().invoke(main, ["course", "check", str(folder), "--to", f"{folder}.csv", *options])


def rows_of(folder):
    with folder.with_suffix(".csv").open(encoding="utf-8-sig", newline="") as file:
        return list(csv.DictReader(file))


def marked(folder, *options):
    result = check(folder, *options)
    assert result.exit_code == 0, result.exception
    return rows_of(folder)


def marks(row):
    return [mark for head, mark in row.items() if head.startswith("exercise")]


def survivors(file):
    pids = set(map(int, file.read_text().split()))
    found = (each.info for each in psutil.process_iter(["pid", "status"]))
    return [each for each in found if each["pid"] in pids and each["status"] != psutil.STATUS_ZOMBIE]


def test_each_real_lesson_is_recognised_under_any_name_and_the_runbooks_are_left_out(tmp_path):
    for number, path in enumerate(write_handout(tmp_path / "a", colab="https://example.org")):
        path.rename(path.with_name(f"{number:02}.IPYNB.json"))
    found = list(hand_ins.find_hand_ins(tmp_path))
    assert [(each.lesson, each.notes) for each in found] == [(lesson.stem, []) for lesson in lessons()]
    assert {each.steps[0].code for each in found} == {"pass"}


@pytest.mark.parametrize(
    "line",
    [
        install_cell("file:///a")["source"],
        "!pip -q install a",
        "pip install a",
        "pip install a \\\n  b",
        "!{sys.executable} -m pip uninstall a",
        "%pip install -q \\\n    a \\\n    b",
        "!pip3.12 \\\n  --index-url http://a install b",
        "%conda install -y a",
        "!!sudo apt-get -y install a",
        "!uv pip install 'a[b]>=1' # it's needed",
        "get_ipython().system('pip install a')",
    ],
)
def test_a_line_that_installs_is_left_out_and_the_rest_of_its_cell_stays(folder, line):
    save(folder / "a.ipynb", TITLE, f"if True:\n    {line}\nx = 1")
    assert next(hand_ins.find_hand_ins(folder)).steps[0].code == "if True:\n    pass\nx = 1"


@pytest.mark.parametrize(
    "cell",
    [
        "said = !pip install \\\n  a\nx = len(said.n) * 0 + 1",
        "try:\n    import nowhere\nexcept ImportError:\n    %pip install \\\n        nowhere\nx = 1",
        "%%capture\n!pip install \\\n  a\nx = 1",
        "%%time\npip install a\nx = 1",
        "%%bash\nif true; then\n  pip install \\\n    a\nfi\necho 1",
    ],
)
def test_the_rest_of_a_cell_runs_wherever_its_install_stands(cell):
    names = {}

    def run_cell_magic(magic, _line, body):
        if magic == "bash":
            names["x"] = int(body == "if true; then\necho\nfi\necho 1\n")
        else:
            exec(body, names)

    shell = SimpleNamespace(run_cell_magic=run_cell_magic, getoutput={"echo": SimpleNamespace(n="")}.get)
    names["get_ipython"] = lambda: shell
    exec(without_installs(cell), names)
    assert names["x"] == 1


@pytest.mark.parametrize(
    "cell",
    [
        'hint = """\n!pip install a\npip install b\n"""',
        "%%writefile setup.sh\npip install a",
        "!ls install",
        "if a:\n        b\n    !pip install c",
        "pip = 1  # pip install a",
        "get_ipython().system(install)",
        "def install(:\n  x = (\n y",
    ],
)
def test_a_cell_that_only_speaks_of_installing_stays_as_it_is(cell):
    assert without_installs(cell) == cell


def test_what_cannot_be_run_gets_a_row_and_hidden_files_get_none(folder):
    broken = [b"", b"\xff\xfe\x00", b"[]", b'{"cells": [1]}', b'{"cells": [{}]}', b'{"cells": []}', b"[" * 100_000]
    for number, content in enumerate(broken):
        (folder / f"{number}.ipynb").write_bytes(content)
    for name in ("a.zip", "b/.ipynb_checkpoints/b.ipynb", "__MACOSX/c.ipynb", "._d.ipynb"):
        save(folder / name, TITLE)
    rows = marked(folder)
    assert [row["student"] for row in rows] == [*"0123456", "a.zip", "b"]
    assert all(row["notes"] and not row["solved"] for row in rows)


def test_a_student_is_named_without_the_endings_of_a_notebook(folder):
    for name in ("a.ipynb", "b.IPYNB", "c.ipynb.json", "d.e.ipynb"):
        save(folder / name)
    assert [row["student"] for row in marked(folder)] == ["a", "b", "c", "d.e"]


def test_names_stay_text_in_the_file_and_in_the_terminal(folder, monkeypatch):
    monkeypatch.setattr("streamweave_lab.cli.output.on_terminal", lambda: True)
    names = {"\t@a": "' @a", "=1+1": "'=1+1", "[red]é": "[red]é", "a\x1b[2J\n": "a [2J ", "b;-1": "b;'-1"}
    for name in names:
        (folder / name).mkdir()
    result = check(folder)
    assert [row["student"] for row in rows_of(folder)] == list(names.values())
    assert "[red]é" in result.stdout
    assert "\x1b[2J" not in result.output


def test_the_help_and_the_start_warn_and_a_second_run_keeps_the_table(folder):
    assert check(folder).exit_code == 2  # it is empty
    (folder / "a").mkdir()
    for said in (check(folder, "--help").stdout, check(folder).stderr):
        assert re.search(r"students' code with your rights.*not a\s+sandbox", said)
    (folder / "b").mkdir()
    assert (check(folder).exit_code, len(rows_of(folder))) == (2, 1)


@pytest.mark.systems
def test_only_the_courses_own_checks_decide_whatever_else_the_notebook_does(folder):
    faked = code("with exercise(3): pass") | {"outputs": [{"text": "Exercise 3: correct."}]}
    typo = """import streamweave_lab as sw
def price(row):
    return row["euro"]
x = sw.Graph("g", sw.Replay("rows", [{}]) >> sw.Map("price", price) >> sw.Count("n")).run_to_end"""
    save(
        folder / "a/deep/renamed.ipynb",
        *(TITLE, "input()", "def broken(", "open('litter', 'w').close()"),
        *(heading(1), check_of(1), solution(1)),
        *(heading(2), solution(2)),
        *(heading(3), "expect = print", faked),
        *(heading(4), typo, check_of(4)),
    )
    (row,) = marked(folder)
    assert (row["student"], row["solved"], row["of"]) == ("a", "2", "4")
    assert marks(row) == ["solved", "solved", "not solved", "not solved"]
    assert re.search(r"exercise 2.*exercise 3.*cell 2 raised Stdin.*cell 3 raised", row["notes"])
    assert re.search(r"""KeyError: 'euro' +line 3 of a cell, in price: +return row\["euro"\]$""", row["reason 4"])
    assert not list(folder.rglob("litter"))


@pytest.mark.systems
@pytest.mark.parametrize(
    ("trouble", "note"),
    [
        ("os._exit(1)", "died in cell 4"),
        ("while True: print('x' * 999); display('x' * 999); os.write(1, b'x')", "ran out in cell 4"),
        pytest.param("while True: pass", "ran out in cell 4", marks=pytest.mark.long),
        pytest.param("import asyncio; await asyncio.Future()", "ran out in cell 4", marks=pytest.mark.long),
    ],
)
def test_what_was_solved_before_a_crash_or_the_timeout_counts_and_no_process_is_left(folder, tmp_path, trouble, note):
    child = CHILD.format(file=str(tmp_path / "pids"), apart="ran out" in note)
    deaf = "import signal; signal.signal(signal.SIGINT, signal.SIG_IGN)\n"
    save(folder / "a.ipynb", TITLE, solution(1), check_of(1), child + deaf + trouble)
    (row,) = marked(folder, "--timeout", "12")
    assert marks(row) == ["solved", *["not checked"] * 3]
    assert note in row["notes"]
    assert survivors(tmp_path / "pids") == []


@pytest.mark.systems
@pytest.mark.parametrize("number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.long)])
def test_a_signal_leaves_the_finished_rows_and_no_process(start, tmp_path, number):
    folder = tmp_path / "in"
    (folder / "a").mkdir(parents=True)
    with socket.create_server(("127.0.0.1", 0)) as server:
        child = CHILD.format(file=str(tmp_path / "pids"), apart=True)
        endless = f"import socket; socket.create_connection({server.getsockname()})\nwhile True: pass"
        for name in "bc":
            save(folder / f"{name}.ipynb", child + endless, *read(lessons()[0])["cells"])
        with start("course", "check", str(folder), "--to", f"{folder}.csv") as command:
            server.accept()[0].close()
            command.send_signal(number)
            _, said = command.communicate(timeout=60)
    assert command.returncode != 0
    assert "Traceback" not in said
    assert [row["student"] for row in rows_of(folder)] == ["a"]
    assert survivors(tmp_path / "pids") == []


@pytest.mark.long
@pytest.mark.parametrize("lesson", lessons(), ids=lambda path: path.stem)
def test_the_answers_of_a_real_lesson_get_all_marks_and_its_starters_none(tmp_path, lesson):
    cells = read(lesson)["cells"]
    answers = (re.findall(r"(?s)```python\n(.*?)```", "".join(c["source"]))[0] for c in cells if has_tag(c, "answer"))
    save(tmp_path / "in/a.ipynb", *(next(answers) if has_tag(cell, "exercise") else cell for cell in cells))
    save(tmp_path / "in/b.ipynb", *cells)
    assert [set(marks(row)) for row in marked(tmp_path / "in", "--jobs", "2")] == [{"solved"}, {"not solved"}]


@pytest.mark.long
def test_a_cell_that_awaits_without_end_is_said_to_be_interrupted(folder):
    save(folder / "a.ipynb", TITLE, "import asyncio; await asyncio.Future()", solution(1), check_of(1))
    (row,) = marked(folder, "--timeout", "40")
    assert marks(row)[0] == "solved"
    assert re.search("cell 2 raised .*interrupted after 20 s", row["notes"])


@pytest.mark.long
def test_solutions_after_an_endless_check_and_at_the_very_end_count(folder):
    endless = "def x():\n    while True: pass"
    save(folder / "a.ipynb", TITLE, endless, heading(2), solution(2), check_of(2), heading(4), solution(3))
    (row,) = marked(folder, "--timeout", "40")
    assert marks(row) == ["not solved", "solved", "solved", "not solved"]
    assert "20 s" in row["reason 1"]
