"""A bundle keeps what the notebook means, and what it says of variables and versions is true."""

import sys
from importlib import import_module

import pytest
import yaml

import streamweave_lab as sw
from streamweave_lab.cli.bundle.requirements import requirement_files
from streamweave_lab.cli.bundle.uses import Uses, watching
from streamweave_lab.cli.notebook.excerpt import Excerpt
from streamweave_lab.cli.notebook.texts import module_text
from streamweave_lab.config.secrets import Secrets
from tests.cli.bundle.users import all_text, graph_of, save, typed

KEY = "made-up-5f2c9a71d04b"


def install(site, name, code="", version="1.0"):
    info = site / f"{name}-{version}.dist-info"
    info.mkdir(parents=True)
    (site / f"{name}.py").write_text(code)
    (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
    (info / "RECORD").write_text(f"{name}.py,,\n")


def uses_of(folder, monkeypatch, code):
    """Return what is seen of a graph that imports a library with this code."""
    install(folder / "site-packages", "labels", f"import os\n{code}")
    monkeypatch.syspath_prepend(folder / "site-packages")
    uses = Uses()
    with watching(uses):
        import_module("labels")
    try:
        uses.add_graph(sw.Graph("g", sw.Replay("r", []) >> sw.Count("n")), None, "import labels")
    finally:
        del sys.modules["labels"]
    return uses


@pytest.mark.parametrize("name", ["LABELS_API_KEY", "LABELS_KEY"])
@pytest.mark.parametrize("read", ["os.environ.get('{}')", "os.getenv('{}', '')", "'{}' in os.environ"])
@pytest.mark.parametrize("is_set", [True, False])
def test_a_key_that_a_library_reads_is_required_if_it_is_set(tmp_path, monkeypatch, name, read, is_set):
    if is_set:
        monkeypatch.setenv(name, KEY)
    uses = uses_of(tmp_path, monkeypatch, read.format(name))
    assert (uses.variables, uses.hints) == ({name: True} if is_set else {}, [])


@pytest.mark.parametrize("copy", ["dict(os.environ)", "{**os.environ}", "os.environ.copy()"])
def test_a_copy_of_the_environment_requires_nothing(tmp_path, monkeypatch, copy):
    monkeypatch.setenv("LABELS_API_KEY", KEY)
    assert uses_of(tmp_path, monkeypatch, copy).variables == {}


def test_a_key_that_a_library_reads_only_when_it_is_called_is_named_with_the_remedy(tmp_path, monkeypatch):
    monkeypatch.setenv("LABELS_API_KEY", KEY)
    monkeypatch.setenv("UNRELATED_API_KEY", KEY)
    [hint] = uses_of(tmp_path, monkeypatch, "def label(): os.getenv('LABELS_API_KEY')").hints
    assert 'os.environ["LABELS_API_KEY"]' in hint


def test_a_variable_that_a_function_only_sets_is_not_read():
    uses = Uses()
    uses.add_graph(sw.Graph("g", sw.Replay("r", []) >> sw.Count("n")), None, "def f(): os.environ['MODE'] = 'a'")
    assert uses.variables == {}


@pytest.mark.systems
def test_both_installers_ask_for_a_key_that_a_library_has_read(tmp_path):
    install(tmp_path / "site-packages", "labels", "import os\nkey = os.environ.get('LABELS_API_KEY')")
    save(tmp_path, "import labels, os\nmode = os.getenv('SHOP_MODE')", graph_of("lambda n: (len(labels.key), mode)"))
    variables = {"PYTHONPATH": str(tmp_path / "site-packages"), "LABELS_API_KEY": KEY}
    said = typed(tmp_path, "bundle shop.ipynb --to shop", **variables).splitlines()
    assert ["SHOP_MODE" in line for line in said if "not set" in line] == [True]
    for kind in ("systemd", "kubernetes"):
        image = " --image shop:1" if kind == "kubernetes" else ""
        said = typed(tmp_path, f"deploy {kind} shop{image} --to {kind}", **variables)
        assert "LABELS_API_KEY, SHOP_MODE (optional)" in said
        installer = (tmp_path / kind / "install.sh").read_text()
        assert "LABELS_API_KEY" in installer
        assert "SHOP_MODE" not in installer
        assert KEY not in all_text(tmp_path / kind)
    pod = yaml.safe_load(next(tmp_path.rglob("job.yaml")).read_text())["spec"]["template"]["spec"]
    [home] = [each["value"] for each in pod["containers"][0]["env"] if each["name"] == "HOME"]
    assert f"HOME={home} " in (tmp_path / "shop" / "Dockerfile").read_text()


@pytest.mark.systems
def test_a_build_of_pytorch_is_kept_with_its_index_and_another_local_version_is_named(tmp_path, monkeypatch):
    for name, version in (("torch", "2.5.1+cpu"), ("torchvision", "0.20.1+cpu"), ("labels", "1.0+ours")):
        install(tmp_path, name, version=version)
    monkeypatch.syspath_prepend(tmp_path)
    warnings = []
    lines = requirement_files(["torch", "torchvision", "labels"], (), warnings)["requirements.txt"].decode().split("\n")
    assert {"torch==2.5.1+cpu", "torchvision==0.20.1+cpu", "labels==1.0"} <= {*lines}
    assert [line for line in lines if "index" in line] == ["--extra-index-url https://download.pytorch.org/whl/cpu"]
    assert [each.partition(" is not on PyPI")[0] for each in warnings] == [
        "labels 1.0+ours",
        "torch 2.5.1+cpu",
        "torchvision 0.20.1+cpu",
    ]


@pytest.mark.parametrize(
    "code",
    [
        'k = """\nif __name__ == "__main__":\n    main()\n"""',
        'k = 1\nif __name__=="__main__" :  # é\n    k = 2',
        'k = ("é", __name__ == "__main__", "__main__" != __name__)',
        'k = 1\nif k:\n    if (__name__\n        == "__main__" and k):\n        k = 2',
    ],
)
def test_app_py_has_the_values_of_the_notebook(tmp_path, monkeypatch, code):
    monkeypatch.chdir(tmp_path)
    save(tmp_path, code, f"graph = {graph_of('lambda n: k')}")
    notebook, module = {"__name__": "__main__"}, {"__name__": "app"}
    exec(code, notebook)
    exec(module_text(Excerpt(tmp_path / "shop.ipynb", ""), Secrets()), module)
    assert module["k"] == notebook["k"]


def test_a_text_that_spells_the_unnamed_graph_stays(tmp_path):
    save(tmp_path, """runs = {"sw.Graph('shop', a)": sw.Graph('shop', a).start()}""")
    last = Excerpt(tmp_path / "shop.ipynb", "").statements[-1]
    assert last.text == """runs = {"sw.Graph('shop', a)": graph.start()}"""
