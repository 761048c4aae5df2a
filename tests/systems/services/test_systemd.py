"""What `deploy systemd` writes, under a real systemd. An ordinary user types the commands that it prints."""

import json
import os
import platform
import re
import shlex
import shutil
import subprocess
import sys
from collections import Counter
from functools import partial
from pathlib import Path

import nbformat
import pytest

from tests.systems.services.guest import PYTHON, USER, Guest, compiled, wheels
from tests.waiting import wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(
        sys.platform != "linux" or platform.machine() != "x86_64" or os.geteuid() != 0,
        reason="only root on Linux for x86-64 can build the guest",
    ),
]

REPOSITORY = Path(__file__).parents[3]
PAGE = (REPOSITORY / "docs/operate/systemd.md").read_text()
HOME = f"/home/{USER}"

SHOP = """
import os
from pathlib import Path

import streamweave_lab as sw
from streamweave_lab import connectors as c

REGION = os.environ["REGION"]
FEE = int(Path("fee.txt").read_text())
BONUS = {bonus}
# %%
class Shop(sw.Config):
    price: int = sw.live(2, ge=1)
    redis: c.RedisServer = c.RedisServer(address="redis://127.0.0.1:6379")
    key_file: Path = Path("/etc/ssl/shop.key")


def priced(sale, config):
    return {{"region": REGION, "amount": sale["n"] * config.price + FEE + BONUS}}
# %%
sales = c.JSONLines("sales", "/home/ada/my data/*.jsonl", time="at", follow=True)
price = sw.Map("price", priced, config=Shop)
sums = sw.Window("sums", {{"total": sw.sum("amount")}}, sw.Tumbling("10s"), key="region")
copies = c.RedisStream("copies", lambda config: config.redis, "copies", config=Shop)
run = sw.Graph("users", sales >> price >> sums >> c.JSONLinesFile("out", "sums.jsonl"), price >> copies).start()
"""

TILL = """
import streamweave_lab as sw
from streamweave_lab import connectors as c

sales = c.JSONLines("sales", "{sales}", time="at", follow=True)
sums = sw.Window("sums", {{"total": sw.sum("n")}}, sw.Tumbling("10s"))
graph = sw.Graph("{name}", sales >> sums >> c.JSONLinesFile("out", "/var/lib/streamweave/{name}/sums.jsonl"))
"""

MODEL = """
from pathlib import Path

import streamweave_lab as sw

def download(name):
    (folder := Path.home() / ".cache" / "models").mkdir(parents=True, exist_ok=True)
    (folder / name).touch()

graph = sw.Graph("model", sw.connectors.Lines("names", "{names}", follow=True) >> sw.ForEach("download", download))
"""


@pytest.fixture(scope="module")
def guest():
    with Guest() as guest:
        yield guest


def lab(folder, line, **variables):
    """Run a command of `streamweave-lab` on the host, and return the last line of its advice."""
    command = [Path(sys.executable).with_name("streamweave-lab"), *shlex.split(line)]
    environ = os.environ | {"REGION": "host"} | variables
    done = subprocess.run(command, cwd=folder, env=environ, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stderr.splitlines()[-1]


def ship(guest, bundle, cells, options=""):
    """Bundle a notebook, copy that into the user's home folder, and return the printed command."""
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in cells.split("# %%\n")])
    nbformat.write(notebook, bundle.with_name("shop.ipynb"))
    lab(bundle.parent, f"bundle shop.ipynb --to '{bundle.name}'")
    manifest = bundle / "bundle.json"  # a bundle asks for the host's Python, and Debian may have only an older one
    manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"python": PYTHON}))
    command = lab(bundle.parent, f"deploy systemd '{bundle.name}' {options}")
    for wheel in bundle.glob("wheels/*.whl"):
        shutil.copy(compiled(wheel), wheel)
    guest.provide_wheels(bundle)
    guest.copy(bundle, into=HOME, user=USER)
    return command


def refusal(guest, script):
    done = guest.attempt(script, user=USER)
    assert done.returncode != 0, done.stdout
    return done.stderr


wait_for_guest = partial(wait_until, seconds=300, every=1)


class Sales:
    """Appends sales to a file, and holds the sums of each 10 seconds to plain Python. One window always stays open."""

    def __init__(self, guest, file, results):
        self._guest, self._file, self._results = guest, file, results
        self.amounts = []

    def sell(self, amount_of=lambda n: n):
        times = range(len(self.amounts), len(self.amounts) + 13)
        self.amounts += [amount_of(at % 7) for at in times]
        lines = "".join(json.dumps({"at": at, "n": at % 7}) + "\n" for at in times)
        self._guest.run(f"cat >> '{self._file}'", stdin=lines)

    def check(self, reader=USER):
        totals = Counter()
        for at, amount in enumerate(self.amounts):
            totals[at // 10] += amount

        def written():
            lines = self._guest.attempt(f"cat {self._results}", user=reader).stdout.split("\n")[:-1]
            return [json.loads(line)["total"] for line in lines]

        wait_for_guest(written, lambda seen: seen == list(totals.values())[:-1])


class Shop:
    """The steps in the life of one service. Its name is also that of a group of the system."""

    etc, state = "/etc/streamweave/users", "/var/lib/streamweave/users"

    def __init__(self, guest, folder):
        self.guest, self.folder = guest, folder
        self.price, self.bonus, self.password = 2, 0, "first-password"
        self.sales = Sales(guest, f"{HOME}/my data/sales.jsonl", f"{self.state}/files/sums.jsonl")
        (folder / "fee.txt").write_text("100")
        self.install = self.ship("first shop", SHOP.format(bonus=0))

    def ship(self, name, cells):
        return ship(self.guest, self.folder / name, cells, "--secret redis.password")

    def type(self, script):
        return self.guest.run(script, user=USER)

    def show(self, what):
        return self.guest.run(f"systemctl show -P {what} users").strip()

    def redis(self, words):
        return self.guest.run(f"REDISCLI_AUTH={self.password} redis-cli {words}").strip()

    def start_redis(self):
        options = f"--bind 127.0.0.1 --hz 1 --dir /srv --appendonly yes --requirepass {self.password}"
        self.guest.run(f"systemd-run --collect --unit broker -p Type=notify redis-server --supervised auto {options}")

    def sell(self):
        self.sales.sell(lambda n: n * self.price + 100 + self.bonus)

    def works(self):
        self.sell()
        self.sales.check()
        wait_for_guest(lambda: self.redis("xlen copies") == str(len(self.sales.amounts)))

    def set_price(self, price):
        self.guest.write(f"{self.etc}/config.toml", f"schema_version = 1\nprice = {price}\n")

    def is_installed_once_nothing_is_missing(self):
        self.type("mkdir python; cp /usr/bin/python3 python/")
        said = refusal(self.guest, self.install.replace("sudo", f"sudo PYTHON={HOME}/python/python3"))
        assert "outside of home folders" in said
        self.guest.run(f"test ! -e {self.etc}; test ! -e /opt/streamweave/users; ! id sw-users")
        secret, variable = re.findall("run: (.*)", said)
        self.type(f"echo {self.password} > FILE; {secret}; echo REGION=north > FILE; {variable}")

        self.guest.run("install -m 600 /dev/null /etc/ssl/shop.key")
        said = refusal(self.guest, self.install)
        assert f"{HOME}/my data is missing" in said
        (remedy,) = re.findall(r"run: (.*) \(", said)
        self.type(f"mkdir 'my data'; {remedy}")

        self.start_redis()
        attach = self.type(f"umask 077; {self.install}").splitlines()[-1]
        code = f"import streamweave_lab as sw; print({attach}.status().state)"
        python = self.guest.run("readlink /opt/streamweave/users/app/.venv").strip() + "/bin/python"
        assert self.type(shlex.join([python, "-c", code])) == "running\n"
        self.works()
        assert '"north"' in self.type(f"cat {self.state}/files/sums.jsonl")

    def keeps_its_state_and_secrets_from_other_users(self):
        find = f"runuser -u nobody -- find {self.etc} {self.state} /run/streamweave -type f -readable ! -name '.*'"
        readable = {Path(line).name for line in self.guest.attempt(f"cd /; {find}").stdout.splitlines()}
        assert readable == {"bundle.json", "config.toml", "sums.jsonl"}
        copies = self.guest.run(f"findmnt -N {self.show('MainPID')} -no OPTIONS /run/streamweave/users/secrets")
        assert copies.splitlines()[-1].startswith("ro,")

    def reloads_only_a_valid_file(self):
        self.set_price(0)
        refusal(self.guest, "sudo systemctl reload users")
        wait_for_guest(lambda: "config.rejected" in self.guest.run("journalctl -u users -p warning"))
        assert "run.started" not in self.guest.run("journalctl -u users -p warning")
        self.works()
        self.price = 3
        self.set_price(3)
        self.type("sudo systemctl reload users")
        self.works()

    def takes_a_new_token_and_password_at_a_reload(self):
        process = self.show("MainPID")
        old, new = self.type(f"cat {self.etc}/token"), "the-second-token-0123456789"
        self.type(f"echo {new} > {self.etc}/token")
        self.redis("config set requirepass second-password")
        self.password = "second-password"
        self.guest.run(f"install -m 600 <(echo {self.password}) {self.etc}/redis.password; systemctl reload users")
        self.redis("client kill type normal")
        ask = "curl -so /dev/null -w '%{http_code}' -H @- http://127.0.0.1:9464/status"
        assert [self.guest.run(ask, stdin=f"Authorization: Bearer {each}") for each in (old, new)] == ["401", "200"]
        self.works()
        assert self.show("MainPID") == process

    def restarts_and_reloads_while_its_broker_is_away(self):
        self.guest.run("systemctl stop users broker; systemctl start users; systemctl reload users")
        assert "not ready" in self.show("StatusText")
        self.start_redis()
        self.works()

    def takes_a_change_later_that_waits_behind_a_sink(self):
        version = int(re.search(r"configuration version (\d+)", self.show("StatusText"))[1])
        self.guest.run("systemctl stop broker")
        self.sell()
        wait_for_guest(lambda: "not ready" in self.show("StatusText"))
        self.sales.check()
        self.price = 4
        self.set_price(4)
        self.type("sudo systemctl reload users")
        self.set_price(0)
        refusal(self.guest, "sudo systemctl reload users")
        self.set_price(4)
        self.start_redis()
        wait_for_guest(lambda: f"configuration version {version + 1}" in self.show("StatusText"))
        self.works()

    def is_upgraded_and_keeps_the_edited_configuration(self):
        assert "keeps your changes" in self.type(self.ship("second", SHOP.format(bonus=1000)))
        self.bonus = 1000
        self.works()

    def is_rehearsed_as_the_manual_says(self):
        commands = re.search("```sh\n(cd .*?)```", PAGE, re.DOTALL)[1].replace("flights", "users")
        self.guest.run(f"export REGION=north STREAMWEAVE_REDIS__PASSWORD_FILE={self.etc}/redis.password\n{commands}")

    def survives_a_kill(self):
        self.guest.run("systemctl kill -s KILL users")
        wait_for_guest(lambda: (self.show("NRestarts"), self.show("ActiveState")) == ("1", "active"))
        self.works()

    def is_left_alone_if_pip_fails(self):
        process = self.show("MainPID")
        self.type("cp -r second broken; echo ./missing.whl > broken/requirements.txt")
        assert "pip has failed" in refusal(self.guest, "sudo sh broken/systemd/install.sh")
        assert self.show("MainPID") == process

    def says_why_a_start_fails_and_how_to_go_back(self):
        said = refusal(self.guest, self.ship("third", SHOP.format(bonus=0).replace('"sums"', '"totals"')))
        assert "--allow-changed" in said
        assert "--allow-changed" in self.guest.run("journalctl -u users -p err")
        self.type(re.search("To go back: (.*)", said)[1])
        self.works()

    def goes_back_to_the_first_bundle_with_a_new_configuration(self):
        self.type("printf 'schema_version = 1\\nprice = 5\\n' > 'first shop/config.toml'")
        assert "--replace-config" in refusal(self.guest, self.install)
        self.type(f"{self.install} --replace-config --allow-changed")
        assert "price = 4" in self.type(f"cat {self.etc}/config.toml.before")
        assert "--allow-changed" in self.guest.run(f"cat /proc/{self.show('MainPID')}/cmdline")
        assert "--allow-changed" not in self.show("ExecStart")
        self.price, self.bonus = 5, 0
        self.works()


@pytest.fixture(autouse=True)
def stopped_afterwards(guest):
    yield
    guest.attempt("systemctl stop users broker sensors till kiosk model")


def test_a_notebook_becomes_a_service_whose_results_no_step_of_its_life_changes(guest, tmp_path):
    shop = Shop(guest, tmp_path)
    shop.is_installed_once_nothing_is_missing()
    shop.keeps_its_state_and_secrets_from_other_users()
    shop.reloads_only_a_valid_file()
    shop.takes_a_new_token_and_password_at_a_reload()
    shop.restarts_and_reloads_while_its_broker_is_away()
    shop.takes_a_change_later_that_waits_behind_a_sink()
    shop.is_upgraded_and_keeps_the_edited_configuration()
    shop.is_rehearsed_as_the_manual_says()
    shop.survives_a_kill()
    shop.is_left_alone_if_pip_fails()
    shop.says_why_a_start_fails_and_how_to_go_back()
    shop.goes_back_to_the_first_bundle_with_a_new_configuration()
    assert "-password" not in guest.run("journalctl -u users")


def test_the_example_of_the_readme_is_installed_and_runs_to_its_end(guest, tmp_path):
    example = re.search("```python\n(.*?)```", (REPOSITORY / "README.md").read_text(), re.DOTALL)[1]
    install = ship(guest, tmp_path / "sensors", example, "--port 9465")
    for _ in range(2):
        guest.run(install, user=USER)
        wait_for_guest(lambda: guest.run("systemctl show -P ActiveState sensors") == "inactive\n")  # not "failed"


@pytest.fixture(scope="module")
def by_hand(guest, tmp_path_factory):
    """Install the package without the script, and return the options of `deploy systemd` for that."""
    bundle = tmp_path_factory.mktemp("by_hand") / "libraries"
    ship(guest, bundle, TILL.format(name="till", sales="/srv/sales.jsonl"))
    # Under emulation, pip would take minutes for this.
    site = f"/opt/venv/lib/python{PYTHON}/site-packages"
    unpack = f"for wheel in {' '.join(wheel.name for wheel in wheels(bundle))} {HOME}/libraries/wheels/*"
    guest.run(
        f"python3 -m venv --without-pip /opt/venv; cd /wheels; {unpack}; do busybox unzip -qod {site} $wheel; done"
    )
    script = Path(sys.executable).with_name("streamweave-lab").read_text()
    guest.run("install /dev/stdin /opt/venv/bin/streamweave-lab", stdin=f"#!/opt/venv/bin/python\n{script}")
    return "--executable /opt/venv/bin/streamweave-lab --systemd-version 257"


def test_a_service_of_an_earlier_release_keeps_its_state_and_token_there_and_back(guest, by_hand, tmp_path):
    archive = tmp_path / "earlier.zip"
    subprocess.run(["git", "archive", "-o", archive, "616e775f", "streamweave_lab"], cwd=REPOSITORY, check=True)
    shutil.unpack_archive(compiled(archive), tmp_path / "earlier")
    for folder in (tmp_path, tmp_path / "earlier"):
        (folder / "till.py").write_text(TILL.format(name="till", sales="/srv/sales.jsonl"))
    deploy = f"deploy systemd till:graph {by_hand} --port 9466 --working-directory"
    lab(tmp_path, f"{deploy} /opt/earlier --to old", PYTHONPATH=str(tmp_path / "earlier"))
    assert "LoadCredential=token" in (tmp_path / "old/till.service").read_text()
    install = lab(tmp_path, f"{deploy} /opt --to new")
    guest.copy(tmp_path / "earlier", tmp_path / "till.py", into="/opt")
    guest.copy(tmp_path / "old", tmp_path / "new", into=HOME, user=USER)
    guest.run("touch /srv/sales.jsonl; install -D -m 600 <(echo the-earlier-token-0123) /etc/streamweave/till/token")
    sales = Sales(guest, "/srv/sales.jsonl", "/var/lib/streamweave/till/sums.jsonl")

    only_unit = "sudo cp {}/till.service /etc/systemd/system; sudo systemctl daemon-reload; sudo systemctl restart till"
    chown = re.search("^chown .*", PAGE, re.MULTILINE)[0].replace("flights", "till")
    as_root = "sudo systemctl stop till; sudo chown -R root: /var/lib/streamweave/till/checkpoints"
    for script, reader in [
        (only_unit.format("old"), "root"),
        (install, USER),
        (only_unit.format("old"), "root"),
        (f"{as_root}; sudo {chown}; {only_unit.format('new')}; sudo systemctl reload till", "root"),
    ]:
        guest.run(script, user=USER)
        sales.sell()
        sales.check(reader)
    assert len(re.findall("run.started.*from checkpoint", guest.run("journalctl -u till"))) == 3
    assert guest.run("cat /etc/streamweave/till/token") == "the-earlier-token-0123\n"


@pytest.mark.parametrize("inputs", ["/srv/names", f"{HOME}/names"])
def test_a_library_can_keep_a_cache_in_the_home_folder(guest, by_hand, inputs, tmp_path):
    (tmp_path / "model.py").write_text(MODEL.format(names=f"{inputs}/names.txt"))
    guest.copy(tmp_path / "model.py", into="/opt")
    guest.run(f"rm -rf /var/{{lib,cache}}/streamweave/model; mkdir {inputs}; echo small > {inputs}/names.txt")
    deploy = f"deploy systemd model:graph {by_hand} --port 9468 --to model --working-directory /opt"
    install = lab(tmp_path, deploy, HOME=HOME)
    guest.copy(tmp_path / "model", into=HOME, user=USER)
    guest.run(install, user=USER)
    wait_for_guest(lambda: guest.run("find /var/cache/streamweave/model/ -type f -name small -printf %f") == "small")


def test_a_module_follows_a_temporary_file_and_takes_nothing_of_another_unit(guest, by_hand, tmp_path):
    (tmp_path / "kiosk.py").write_text(TILL.format(name="kiosk", sales="/tmp/kiosk/sales.jsonl"))
    guest.copy(tmp_path / "kiosk.py", into="/opt")

    def deployed(options):
        command = lab(tmp_path, f"deploy systemd kiosk:graph {by_hand} --port 9467 --to unit {options}")
        guest.copy(tmp_path / "unit", into=HOME, user=USER)
        return command

    guest.run("mkdir /tmp/kiosk; touch /tmp/kiosk/sales.jsonl")
    assert f"cannot reach {HOME}" in refusal(guest, deployed(f"--working-directory {HOME}"))
    guest.run(deployed("--working-directory /opt --sqlite"), user=USER)
    sales = Sales(guest, "/tmp/kiosk/sales.jsonl", "/var/lib/streamweave/kiosk/sums.jsonl")
    sales.sell()
    sales.check()
    readable = guest.attempt("find /var/lib/streamweave/kiosk -type f -readable", user=USER).stdout.split()
    assert [file for file in readable if "sums.jsonl" not in file and not file.endswith(".held")] == []
    said = refusal(guest, deployed("--working-directory /opt --name redis-server"))
    assert "another unit named redis-server.service" in said
    assert "kiosk.service uses the port 9467" in said
