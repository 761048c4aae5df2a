"""`bundle` and `deploy` give a service what it needs for object stores and lake tables, and write down no secret."""

import json
import os

import polars as pl
import pytest
import yaml

from tests.cli.bundle.users import IMPORTS, all_text, save, try_it, typed
from tests.systems.servers.seaweed import Access

BUNDLE = "bundle shop.ipynb --to shop"
ROWS = "sw.Replay('rows', [{'n': 1}, {'n': 2}])"
NOWHERE = "s3://bucket/sales"
LOGIN = {"AWS_ACCESS_KEY_ID": Access.key, "AWS_SECRET_ACCESS_KEY": Access.secret, "AWS_SESSION_TOKEN": "for-an-hour-41"}


@pytest.fixture(autouse=True)
def _without_the_users_login(monkeypatch, tmp_path):
    for name in [name for name in os.environ if name.startswith(("AWS_", "PYICEBERG_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "none"))


def graph(sink, source=ROWS):
    return f"graph = sw.Graph('shop', {source} >> {sink})"


def manifest(folder):
    return json.loads((folder / "shop/bundle.json").read_text())


def required(folder):
    return {name for name, is_required in manifest(folder)["variables"].items() if is_required}


def pinned(folder):
    return {line.partition("==")[0] for line in (folder / "shop/requirements.txt").read_text().splitlines()}


@pytest.mark.parametrize(
    ("sink", "extras", "packages", "read"),
    [
        ("DeltaTable", {"delta", "s3"}, {"deltalake", "pyarrow", "s3fs"}, pl.read_delta),
        ("ParquetFile", {"s3", "tables"}, {"pyarrow", "s3fs"}, pl.read_parquet),
    ],
)
def test_a_bundle_writes_to_s3_with_the_variables_that_it_has_named(tmp_path, s3, sink, extras, packages, read):
    url = s3.new_url()
    save(tmp_path, graph(f"c.{sink}('out', '{url}')"))
    said = typed(tmp_path, BUNDLE, **s3.environment)
    assert extras <= {*manifest(tmp_path)["extras"]}
    assert packages <= pinned(tmp_path)
    assert (said.count("warning"), manifest(tmp_path)["folders"]) == (1, [])
    assert all(name in said for name in required(tmp_path))
    assert s3.secret not in said + all_text(tmp_path / "shop")
    assert s3.keys(url) == []

    named = {name: s3.environment[name] for name in required(tmp_path)}
    assert {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_ENDPOINT_URL"} <= named.keys()
    try_it(tmp_path / "shop", said, **named)
    place = url if read is pl.read_delta else f"{url}/*.parquet"
    assert read(place, storage_options=s3.delta_options)["n"].to_list() == [1, 2]


def test_a_bundle_has_the_libraries_and_variables_of_a_catalog_that_it_knows_only_by_name(tmp_path, s3):
    from pyiceberg.catalog import load_catalog

    properties = {"uri": f"sqlite:///{tmp_path}/catalog.db", "warehouse": s3.new_url(), **s3.iceberg_properties}
    with load_catalog("lake", **properties) as catalog:
        catalog.create_namespace("shop")
    variables = {
        f"PYICEBERG_CATALOG__LAKE__{name.upper().replace('.', '__').replace('-', '_')}": value
        for name, value in properties.items()
    }
    save(tmp_path, graph("c.IcebergTable('out', 'lake', 'shop.sales')"))
    said = typed(tmp_path, BUNDLE, **variables)
    assert {"pyiceberg", "s3fs", "sqlalchemy"} <= pinned(tmp_path)
    assert required(tmp_path) == variables.keys()
    assert s3.secret not in said + all_text(tmp_path / "shop")
    try_it(tmp_path / "shop", said, **variables)
    with load_catalog("lake", **properties) as catalog:
        assert catalog.load_table("shop.sales").scan().to_arrow()["n"].to_pylist() == [1, 2]


def test_a_file_of_catalogs_stays_behind_with_a_warning(tmp_path):
    catalogs = f"catalog:\n  lake:\n    uri: sqlite:///catalog.db\n    s3.secret-access-key: {Access.secret}\n"
    save(tmp_path, graph("c.IcebergTable('out', 'lake', 'shop.sales')"), files={".pyiceberg.yaml": catalogs})
    said = typed(tmp_path, BUNDLE, PYICEBERG_HOME=str(tmp_path))
    assert f"{tmp_path / '.pyiceberg.yaml'}, which the service does not get" in said
    assert Access.secret not in all_text(tmp_path / "shop")
    assert required(tmp_path) == set()


@pytest.mark.parametrize(
    "nodes",
    [
        graph(f"c.JSONLinesFile('out', '{NOWHERE}', storage_options={{'secret': B}})"),
        graph("sw.Count('n')", f"c.JSONLines('rows', '{NOWHERE}/', storage_options={{'secret': B}})"),
        graph("sw.Count('n')", f"c.Delta('rows', '{NOWHERE}', storage_options={{'aws_secret_access_key': B}})"),
        graph(f"c.DeltaTable('out', '{NOWHERE}', storage_options={{'aws_secret_access_key': B}})"),
        graph("c.IcebergTable('out', {'uri': 'sqlite:///c.db', 'warehouse': '/lake', 'credential': B}, 'shop.sales')"),
    ],
    ids=["file sink", "file source", "Delta", "DeltaTable", "IcebergTable"],
)
def test_code_that_spells_out_a_nodes_secret_under_any_name_is_refused(tmp_path, nodes):
    save(tmp_path, f"B = '{Access.secret}'", nodes)
    said = typed(tmp_path, BUNDLE, code=78)
    assert "seems to have a secret" in said
    assert Access.secret not in said
    assert not (tmp_path / "shop").exists()


def test_a_service_with_a_role_needs_no_variable(tmp_path):
    save(tmp_path, graph(f"c.CSVFile('out', '{NOWHERE}')", "c.CSV('rows', 's3://bucket/orders/')"))
    said = typed(tmp_path, BUNDLE)
    assert said.count("warning") == 1
    assert "the credentials of rows, out are not in the bundle; unless the service has a role" in said
    assert required(tmp_path) == set()


def test_workers_and_units_get_the_login_but_for_a_token_that_expires_and_no_volume_is_asked_for(tmp_path):
    code = IMPORTS + "\n" + graph(f"c.ParquetFile('out', '{NOWHERE}')")
    (tmp_path / "shop.py").write_text(code)
    said = typed(tmp_path, "deploy kubernetes shop:graph --image shop:1 --cluster --workers 2 --to k", **LOGIN)
    assert "secret/shop-variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN (optional)" in said
    assert "writes" not in said
    for name in ("statefulset", "worker-deployment"):
        pod = yaml.safe_load((tmp_path / f"k/{name}.yaml").read_text())["spec"]["template"]["spec"]
        assert pod["containers"][0]["envFrom"][0]["secretRef"]["name"] == "shop-variables"
        assert {"name": "tmp", "emptyDir": {}} in pod["volumes"]

    place = "--executable /opt/shop/streamweave-lab --working-directory /opt/shop"
    said = typed(tmp_path, f"deploy systemd shop:graph {place} --to s", **LOGIN)
    assert all(text in said for text in ("AWS_SECRET_ACCESS_KEY", "/etc/streamweave/shop/environment"))
    assert "variables='AWS_ACCESS_KEY_ID\nAWS_SECRET_ACCESS_KEY'" in (tmp_path / "s/install.sh").read_text()
    assert "Environment=TMPDIR=/var/tmp\n" in (tmp_path / "s/shop.service").read_text()
    assert Access.secret not in all_text(tmp_path / "k") + all_text(tmp_path / "s")
