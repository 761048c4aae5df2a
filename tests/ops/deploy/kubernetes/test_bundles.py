"""`deploy kubernetes` chooses between Job and StatefulSet, and makes the image's tag, for a real bundle."""

import yaml

from tests.cli.bundle.users import typed

APP = "import streamweave_lab as sw\ngraph = sw.Graph('shop', sw.Replay('numbers', [1]) >> sw.Count('count'))\n"


def test_a_bundle_that_ends_gets_a_job_and_its_tag_follows_its_code(tmp_path):
    def image(kind):
        manifest = yaml.safe_load((tmp_path / f"shop/kubernetes/{kind}.yaml").read_text())
        return manifest["spec"]["template"]["spec"]["containers"][0]["image"]

    (tmp_path / "mine.py").write_text(APP)
    deploy = "deploy kubernetes shop --image registry.example:5000/shop"
    typed(tmp_path, "bundle mine.py:graph --to shop")
    assert typed(tmp_path, deploy).endswith(": sh shop/kubernetes/install.sh\n")
    assert image("job").startswith("registry.example:5000/shop:")

    typed(tmp_path, "bundle mine.py:graph --to shop", anew=True)
    typed(tmp_path, f"{deploy} --no-job")
    assert image("statefulset") == image("job")

    (tmp_path / "shop/app.py").write_text(APP.replace("[1]", "[2]"))
    typed(tmp_path, deploy)
    assert image("statefulset") != image("job")
    assert "leave --to out" in typed(tmp_path, f"{deploy} --to shop", code=2)
