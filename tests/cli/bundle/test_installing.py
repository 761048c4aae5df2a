"""A bundle installs into an empty environment and runs there, however this package was installed. It needs an index."""

import re
import shutil
import sys

import pandas as pd
import pytest

from streamweave_lab.examples.sensors import sensor_readings
from tests.cli.bundle.users import ROOT, call, save, take_results

OWN_PACKAGE = {
    "own/pyproject.toml": '[project]\nname = "shop-rules"\nversion = "1"',
    "own/shop_rules.py": "OUT = 'out.jsonl'",
}


def environment(folder, *arguments):
    """Install into a new environment in `folder`, and return our command there."""
    call(folder, sys.executable, "-m", "venv", "--without-pip", ".venv")
    call(folder, sys.executable, "-m", "pip", "--python", ".venv/bin/python", "install", "--no-compile", *arguments)
    return folder / ".venv/bin/streamweave-lab"


@pytest.mark.long
@pytest.mark.parametrize("way", ["editable", "wheel", "git"])
def test_the_example_of_the_readme_gives_the_answer_of_pandas_in_an_empty_environment(tmp_path, way):
    home, shop = tmp_path / "home", tmp_path / "shop"
    example = re.search(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)[1]
    example = example.replace('sw.Collect("out")', 'sw.Collect("out"), stats >> c.JSONLinesFile("file", OUT)')
    save(home, "from shop_rules import OUT", example, files=OWN_PACKAGE)
    source = ["-e", f"{ROOT}[cli,ops]"] if way == "editable" else [f"streamweave_lab[cli,ops] @ git+{ROOT.as_uri()}"]
    if way == "wheel":
        call(home, sys.executable, "-m", "pip", "wheel", "--no-deps", ROOT)
        source = [f"{next(home.glob('*.whl'))}[cli,ops]"]
    assert "warning" not in call(
        home, environment(home, *source, "pandas", "./own"), "bundle", "shop.ipynb", "--to", shop
    )
    shutil.rmtree(home)

    command = environment(shop, "--no-deps", "-r", "requirements.txt")
    call(shop, sys.executable, "-m", "pip", "--python", ".venv/bin/python", "check")
    call(shop, command, "run", "app:graph", "--config", "config.toml", "--watch-config", "--serve", "0")
    assert not list(shop.glob(".venv/**/*.pth"))
    valid = sensor_readings().query("temp > -50")
    expected = valid.groupby(["sensor", valid["at"].dt.floor("5min")])["temp"].mean()
    results = pd.DataFrame(take_results(shop)).sort_values(["sensor", "start"])
    assert results["mean"].tolist() == pytest.approx(expected.tolist())
