"""What `deploy kubernetes` chooses for a real bundle."""

import subprocess
import sys

import yaml

APP = "import streamweave_lab as sw\ngraph = sw.Graph('shop', sw.Replay('numbers', [1]) >> sw.Count('count'))\n"


def test_a_bundle_that_ends_gets_a_job_and_its_tag_follows_its_code(tmp_path):
    def call(words, code=0):
        command = [sys.executable, "-m", "streamweave_lab.cli.main", *words.split()]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == code, done.stderr
        return done.stderr

    def image(kind):
        manifest = yaml.safe_load((tmp_path / f"shop/kubernetes/{kind}.yaml").read_text())
        return manifest["spec"]["template"]["spec"]["containers"][0]["image"]

    (tmp_path / "mine.py").write_text(APP)
    deploy = "deploy kubernetes shop --image registry.example:5000/shop"
    call("bundle mine.py:graph --to shop")
    assert call(deploy).endswith(": sh shop/kubernetes/install.sh\n")
    assert image("job").startswith("registry.example:5000/shop:")

    call("bundle mine.py:graph --to shop")
    call(f"{deploy} --no-job")
    assert image("statefulset") == image("job")

    (tmp_path / "shop/app.py").write_text(APP.replace("[1]", "[2]"))
    call(deploy)
    assert image("statefulset") != image("job")
    assert "leave --to out" in call(f"{deploy} --to shop", code=2)
