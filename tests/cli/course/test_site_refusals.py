"""A site that cannot be built changes nothing. tests/browser/lite has the sites that can."""

import pytest
from click.testing import CliRunner

from streamweave_lab.cli.course.handout import lessons
from streamweave_lab.cli.course.site_folder import move_site
from streamweave_lab.cli.errors import LoadError
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.main import main


def site(*arguments):
    return CliRunner().invoke(main, ["course", "site", *map(str, arguments)])


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def contents(folder):
    return {path.relative_to(folder).as_posix(): path.read_text() for path in folder.rglob("*") if path.is_file()}


@pytest.fixture
def earlier(tmp_path):
    built = write(tmp_path / "built", {"index.html": "old", "files/a.ipynb": "old", "lab/app.js": "old"})
    move_site(built, tmp_path / "site")
    return tmp_path / "site"


@pytest.mark.parametrize(
    "name", ["files/notes.md", "files/.htaccess", "files/a.ipynb", "files/data/ü.csv", "index.html"]
)
def test_an_added_or_edited_file_of_an_earlier_site_is_named_before_the_build_and_stays(earlier, name):
    before = contents(write(earlier, {name: "mine"}))
    result = site("--to", earlier)
    assert result.exit_code
    assert name in result.stderr
    assert contents(earlier) == before


def test_a_clash_that_only_the_built_site_shows_changes_nothing(earlier, tmp_path):
    before = contents(write(earlier, {"lab/logo.svg": "mine"}))
    with pytest.raises(LoadError, match=r"lab/logo\.svg"):
        move_site(write(tmp_path / "built", {"index.html": "new", "lab/app.js": "new"}), earlier)
    assert contents(earlier) == before


def test_an_unchanged_site_is_replaced_again_and_again_and_files_beside_it_stay(earlier, tmp_path):
    write(earlier, {"CNAME": "mine", "files/.DS_Store": ""})
    for name in ("files/b.ipynb", "files/c.ipynb"):
        move_site(write(tmp_path / "built", {"index.html": name, name: "new"}), earlier)
        assert contents(earlier / "files") == {name.removeprefix("files/"): "new"}
    assert (earlier / "CNAME").read_text() == "mine"


def test_a_folder_with_other_files_is_refused(tmp_path):
    (tmp_path / "index.html").write_text("mine")
    result = site("--to", tmp_path)
    assert result.exit_code
    assert str(tmp_path) in result.stderr
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]


def test_a_site_inside_its_lessons_is_refused(tmp_path):
    assert site("--to", tmp_path / "site", "--lessons", tmp_path).exit_code == 2


@pytest.mark.costly
@pytest.mark.parametrize("content", [lessons()[0].read_bytes(), b"{"], ids=["answers", "broken"])
def test_a_teachers_notebook_that_has_answers_or_is_broken_is_named_and_not_published(tmp_path, content):
    notebook = tmp_path / "class" / "mine.ipynb"
    notebook.parent.mkdir()
    notebook.write_bytes(content)
    result = site("--to", tmp_path / "site", "--lessons", notebook.parent)
    assert str(notebook) in result.stderr
    assert not (tmp_path / "site").exists()


@pytest.mark.systems
def test_a_build_without_a_registry_names_the_package_and_keeps_the_earlier_site(earlier, monkeypatch):
    before = contents(earlier)
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    result = site("--to", earlier)
    assert result.exit_code == Exit.FAILED
    assert "jupyterlite-core" in result.stderr
    assert contents(earlier) == before
