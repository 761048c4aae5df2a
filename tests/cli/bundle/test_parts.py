"""The rules of a bundle that need no process: what is a secret, what is named, and which files are replaced."""

import pytest

from streamweave_lab.cli.bundle.folder import Manifest, read_manifest, update_folder
from streamweave_lab.cli.bundle.secrets import masked, secret_lines
from streamweave_lab.cli.errors import LoadError
from streamweave_lab.cli.notebook.excerpt import Excerpt
from streamweave_lab.cli.notebook.texts import module_text, warnings_about
from streamweave_lab.config.secrets import Secrets
from tests.cli.bundle.users import graph_of, save

GRAPH = f"graph = {graph_of('lambda n: n * k')}"


@pytest.mark.parametrize(
    "code",
    [
        "API_KEY = 'hush-1'",
        "password: SecretStr = sw.live('hush-1')",
        "KEY = 'hush-4f9a81c07be2d6355a10'",
        "x = 1  # password: hush-1",
        "x = SecretStr('hush-1')",
        "connect(host='a', password='hush-1')",
        "os.environ['DB_PASSWORD'] = 'hush-1'",
        "x = os.getenv('TOKEN', 'hush-1')",
        "h = {'Authorization': 'Bearer hush-1'}",
        "url = 'postgresql://ada:hush-1@db/shop'",
        "url = f'postgresql://{user}:hush-1@{host}/shop'",
        "url = f'https://{host}/a?api_key=hush-1'",
        "get(url, auth=('ada', 'hush-1'))",
        "x = 1  # token = 'hush-1'",
    ],
)
def test_a_secret_in_code_is_found_and_masked(code):
    assert secret_lines(f"a = 1\n{code}", Secrets()) == [2]
    assert secret_lines(f"{code}  # not a secret", Secrets()) == []
    assert "hush" not in masked(code, is_python=True)


@pytest.mark.parametrize(
    "code",
    [
        "token = os.environ['TOKEN']",
        "connect(password=password)  # or password=other",
        "sw.Select('token', 'count', key='sensor')",
        "h = {'Authorization': f'Bearer {token}'}",
        "h = {'Authorization': 'Bearer ' + token}",
        "url = f'postgresql://ada:{password}@db/shop?token={token}'",
        "if token == 'hello': pass",
        "password = ''; name = 'someone'",
    ],
)
def test_ordinary_code_has_no_secret(code):
    assert secret_lines(code, Secrets()) == []


@pytest.mark.parametrize(
    "magic", ["%env A hush", "!mysql -phush", "!curl https://a:hush@b", "%%writefile .env\nA=hush", "!TOKEN=hush x"]
)
def test_a_secret_in_a_magic_is_masked(magic):
    assert "hush" not in masked(magic, is_python=False)


def excerpt_of(folder, *cells, name="", tags=None):
    save(folder, *cells, tags=tags)
    return Excerpt(folder / "shop.ipynb", name)


@pytest.mark.parametrize(
    "quiet", ["run", "graph", "await run.done()", "sw.console(run)", "print(run['out'].items)", "graph.trace()"]
)
def test_what_starts_awaits_or_shows_a_run_stays_out_without_a_word_even_if_its_cell_is_included(tmp_path, quiet):
    excerpt = excerpt_of(tmp_path, "k = 1", GRAPH, f"run = graph.start()\n{quiet}", tags={4: "service-include"})
    assert list(warnings_about(excerpt)) == []
    assert module_text(excerpt, Secrets()).endswith(f"{GRAPH}\n")


@pytest.mark.parametrize(
    "other",
    [
        "k = run['n'].count",
        "fill(run['out'].items)",
        "await run.tune('n', lag=1)",
        "run['q'].put_nowait(1)",
        "server.start()",
        "await fetch()",
        "graph.start(at_end='suspend')",
        "import json",
        "pip install x",
    ],
)
def test_any_other_statement_is_named_and_stands_as_a_comment(tmp_path, other):
    excerpt = excerpt_of(tmp_path, "k = 1", GRAPH, "run = graph.start()", other)
    [warning] = warnings_about(excerpt)
    assert f"cell 5: {other}" in warning
    assert f"# left out: {other}" in module_text(excerpt, Secrets())


def test_an_earlier_run_stays_out_if_its_variable_is_assigned_again(tmp_path):
    excerpt = excerpt_of(tmp_path, "a = sw.Graph('x', path).run_to_end()", "a = 1\nb = a\nk = b", GRAPH, name="graph")
    assert [each.cell for each in excerpt.left_out] == ["cell 2 of shop.ipynb"]


def test_an_export_a_trial_run_and_an_undefined_name_are_named(tmp_path):
    cells = ("k = table()\nk.to_sql('t')", GRAPH, "graph.run_to_end()", "graph.start()")
    left_out, undefined = warnings_about(excerpt_of(tmp_path, *cells))
    assert "2 statements" in left_out
    assert "cell 2: k.to_sql" in left_out
    assert "cell 4: graph.run_to_end" in left_out
    assert "uses table," in undefined


def test_a_magic_inside_a_kept_statement_is_named(tmp_path):
    [warning] = warnings_about(excerpt_of(tmp_path, "for k in (1, 2):\n    !touch a", GRAPH))
    assert "cell 2: !touch a" in warning


def test_an_excluded_cell_is_neither_read_nor_copied(tmp_path):
    with pytest.raises(LoadError, match=r"cell 3 of shop\.ipynb, line 2.*service-exclude"):
        excerpt_of(tmp_path, "k = 1", "k = 22\nbroken(", GRAPH)
    excerpt = excerpt_of(tmp_path, "k = 1", "k = 22\nbroken(", GRAPH, tags={3: "service-exclude"})
    assert list(warnings_about(excerpt)) == []
    assert "22" not in module_text(excerpt, Secrets())


def test_of_several_graphs_one_must_be_named(tmp_path):
    cells = ("k = 1", GRAPH, "sw.Graph('a-b', path).start()", "sw.Graph('k', path).start()")
    with pytest.raises(LoadError, match="graph, a_b, k_graph"):
        excerpt_of(tmp_path, *cells)
    assert [*excerpt_of(tmp_path, *cells, name="a_b").kept][-1].text.endswith("= sw.Graph('a-b', path)")


def test_files_that_were_there_before_or_were_edited_are_never_replaced_or_removed(tmp_path):
    (tmp_path / "before").write_text("mine")
    update_folder(tmp_path, {"before": b"1", "edited": b"1", "same": b"1", "new": b"1"}, Manifest())
    (tmp_path / "edited").write_text("mine")
    identity = (tmp_path / "same").stat().st_ino
    assert len(update_folder(tmp_path, {"before": b"2", "same": b"1", "new": b"2"}, Manifest())) == 2
    assert [(tmp_path / name).read_text() for name in ("before", "edited", "new")] == ["mine", "mine", "2"]
    assert (tmp_path / "same").stat().st_ino == identity


@pytest.mark.parametrize(
    ("text", "words"), [("{", "damaged"), ('{"data": ["../a"]}', "outside its folder"), ('{"format": 2}', "newer")]
)
def test_a_manifest_that_cannot_be_used_is_refused(tmp_path, text, words):
    (tmp_path / "bundle.json").write_text(text)
    with pytest.raises(LoadError, match=words):
        read_manifest(tmp_path)
