"""Partitions that an earlier version has begun are continued."""

import tarfile
from ast import literal_eval

import polars as pl
import pytest

from tests.promises.stored import STORED, extract_all, versions_with
from tests.promises.write_partitions import WIDE, resumed, rows


@pytest.mark.parametrize("version", versions_with("partitions.tar.xz"))
def test_each_row_is_there_once_after_a_resume(version, tmp_path):
    with tarfile.open(STORED / version / "partitions.tar.xz") as packed:
        extract_all(packed, tmp_path)
    on_loop, on_worker = resumed(tmp_path, WIDE, literal_eval((tmp_path / "states").read_text()))
    on_loop.batch(rows(9, 14)).finish()
    on_worker.batch(rows(9, 14)).finish().node.committed(on_worker.saved())
    for table in (pl.read_csv(tmp_path / "loop/*/*"), pl.read_parquet(tmp_path / "shard")):
        assert table.sort("n").select("n", "coupon").rows() == [(n, None) for n in range(14)]
