"""A part is the sink's own only while both of its ends are as the sink has written them."""

import pytest

from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.testing import Drive


@pytest.mark.parametrize("edited", [b"first", b"last", b"nothing"])
def test_replace_keeps_a_long_part_that_was_edited_at_either_end(tmp_path, edited):
    path = tmp_path / "rows.jsonl"
    Drive(JSONLinesFile("rows", path, max_bytes=1)).batch([{"text": f"first{'.' * 5000}last"}] * 4).finish()
    part = tmp_path / "rows-000002.jsonl"
    content = part.read_bytes().replace(edited, edited.upper())
    part.write_bytes(content)
    Drive(JSONLinesFile("rows", path, mode="replace")).batch([{"text": "new"}]).finish()
    assert (part.read_bytes() if part.exists() else None) == (None if edited == b"nothing" else content)
