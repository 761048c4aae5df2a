import json
from dataclasses import replace

import pytest

from streamweave_lab.errors import StateError
from streamweave_lab.state import EncodedState
from streamweave_lab.state.manifest import checksum, find_damage, read_manifest, to_checkpoint, to_info, write_manifest
from streamweave_lab.testing.store_checks import example
from tests.messages import wording

CHECKPOINT = replace(example("flights"), id=7)
TEXT = write_manifest(CHECKPOINT)
DATA: dict[str, bytes | None] = {name: state.data for name, state in CHECKPOINT.nodes.items()}


def test_a_manifest_and_the_data_give_the_checkpoint_back() -> None:
    content = read_manifest(TEXT, checksum(TEXT), 7, what="it")
    assert to_checkpoint(content, DATA, find_damage(content, DATA), what="it") == CHECKPOINT
    assert to_info(content).bytes == sum(len(data or b"") for data in DATA.values())


def test_each_damaged_state_is_named() -> None:
    content = read_manifest(TEXT, checksum(TEXT), 7, what="it")
    whole = DATA["delays"] or b""
    assert find_damage(content, DATA | {"delays": None}) == (wording("the state of node 'delays' is missing"),)
    assert find_damage(content, DATA | {"delays": whole[:-1]}) == (
        wording("the size of delays", len=len(whole) - 1, len_=len(whole)),
    )
    changed = find_damage(content, DATA | {"delays": b"x" * len(whole), "empty": None})
    assert changed == (wording("the checksum of delays"), wording("the state of node 'empty' is missing"))
    with pytest.raises(StateError, match=wording("the state of delays is damaged")):
        to_checkpoint(content, DATA, changed, what="it")


def test_a_manifest_needs_its_own_checksum_and_id() -> None:
    with pytest.raises(StateError, match=wording("it: its manifest is damaged")):
        read_manifest(TEXT.replace(b"flights", b"flight5"), checksum(TEXT), 7, what="it")
    with pytest.raises(StateError, match=wording("its manifest belongs to checkpoint 7")):
        read_manifest(TEXT, checksum(TEXT), 8, what="it")


def test_the_error_about_a_newer_format_says_what_to_install() -> None:
    newer = json.dumps(json.loads(TEXT) | {"format_version": 2, "written_by": "0.9.1"}).encode()
    with pytest.raises(StateError, match=r"it has format 2, .* version 0\.9\.1 or newer"):
        read_manifest(newer, checksum(newer), 7, what="it")


def test_pickled_state_is_returned_only_on_request() -> None:
    state = EncodedState.of(range(3), 2, pickled=True)
    assert (state.version, state.encoding, state.value(pickled=True)) == (2, "pickle", range(3))
    with pytest.raises(StateError, match="pickled_state = True"):
        state.value()
    assert EncodedState.of((1, 2)).value(pickled=True) == (1, 2)
    with pytest.raises(StateError, match=wording("an unknown record type")):
        EncodedState(1, "avro", b"").value()
