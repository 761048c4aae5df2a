"""Writes `stored/VERSION/record.tar.xz`: the record of a run that failed, one that was killed and one that finished.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_record VERSION`.
"""

from __future__ import annotations

import shutil
import socket
import sys
import zlib
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

import streamweave_lab as sw
from tests.promises.stored import STORED
from tests.recording.shop import ended, pages, shop

if __name__ == "__main__":
    root, compress = f"{Path(sw.__file__).parents[1]}/".encode(), zlib.compress
    with (
        TemporaryDirectory() as folder,
        patch.object(socket, "gethostname", lambda: "host"),
        patch.object(zlib, "compress", lambda text, level: compress(text.replace(root, b""), level)),
    ):
        store = sw.FolderStore(folder)
        price = eval(compile("lambda row: row['price']", "shop.py", "eval"))  # a traceback without paths
        ended(shop({"price": 1}, {"cost": 2}, read=price), store)
        ended(shop({"price": 1}), store)
        torn = pages(store)[-1]
        torn.write_bytes(torn.read_bytes()[:-10])  # as if it was killed during its last write
        ended(shop({"price": 1}, {"price": 2}), store)
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        archive = Path(STORED, sys.argv[1], "record")
        shutil.make_archive(str(archive), "xztar", folder, ".record", owner="root", group="root")
