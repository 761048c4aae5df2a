"""Writes `stored/VERSION/starts.tar.xz`: the record of a finished run, a killed start and a refused one.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_starts VERSION`.
"""

from __future__ import annotations

import shutil
import socket
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

import streamweave_lab as sw
from streamweave_lab.recording.starts import StartNote
from tests.promises.stored import STORED
from tests.recording.shop import ended, shop

if __name__ == "__main__":
    with TemporaryDirectory() as folder, patch.object(socket, "gethostname", lambda: "host"):
        store = sw.FolderStore(folder)
        ended(shop({"price": 1}), store)
        StartNote(store.record_shelf()).begin()
        refused = StartNote(store.record_shelf())
        refused.begin()
        refused.update(graph="shop", how="refused", summary="shop.toml: no such file")
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        archive = Path(STORED, sys.argv[1], "starts")
        shutil.make_archive(str(archive), "xztar", folder, ".record", owner="root", group="root")
