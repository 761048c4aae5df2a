"""On workers, an Expect continues with the counts that the shards of an earlier version have stored."""

import asyncio

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_rule_counts import TAKEN, run_until


@pytest.mark.systems
@pytest.mark.parametrize("version", versions_with("rule_counts.tar.xz"))
def test_the_counts_of_a_rule_go_on_with_another_number_of_shards(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "rule_counts")
    status = asyncio.run(run_until(TAKEN + 10, shards=3)).status()
    assert status.checkpoint.resumed_from is not None
    assert [(rule.checked, rule.broken) for rule in status.node("checks").rules] == [(40, 4)]
