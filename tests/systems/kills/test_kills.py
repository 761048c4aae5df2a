"""SIGKILLs of the job and restarts of the server lose nothing, and double nothing where that is promised."""

import pytest

from tests.systems.kills.damage import KEYS, Damage, damage
from tests.systems.kills.scene import play
from tests.systems.kills.traffic import SYSTEMS

SENT = 2 * KEYS
ROWS = [{"n": n, "count": n // KEYS + 1, "distinct": n // KEYS + 1} for n in range(SENT)]


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        (ROWS, Damage()),
        (ROWS[:-1], Damage(lost=1)),
        ([*ROWS, ROWS[3]], Damage(doubled=1)),
        ([*ROWS[:-1], ROWS[-1] | {"count": 3}], Damage(miscounted=1)),
        ([*ROWS[:-1], ROWS[-1] | {"distinct": 1}], Damage(forgotten=1)),
        ([*ROWS, {"n": SENT, "count": 3, "distinct": 3}], Damage(invented=1)),
    ],
)
def test_the_check_notices_each_kind_of_damage(rows, expected):
    assert damage(rows, range(SENT), SENT) == expected
    assert expected.breaks("once") == (rows != ROWS)


def test_a_message_that_was_not_acknowledged_may_have_a_row_or_none():
    assert damage(ROWS, range(SENT - 1), SENT) == damage(ROWS[:-1], range(SENT - 1), SENT) == Damage()


@pytest.mark.soak
@pytest.mark.parametrize("shards", [0, 16])
@pytest.mark.parametrize("system", SYSTEMS)
def test_twenty_kills_and_five_restarts_of_the_server_keep_the_guarantee(system, shards, tmp_path):
    found, promise = play(system, shards, tmp_path, seed=1), SYSTEMS[system].promise
    assert not found.breaks(promise)
    if promise != "once" and not shards:
        assert found.doubled, "no kill came between a write and a checkpoint, so the kills prove little"
