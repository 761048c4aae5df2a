"""Let shards in virtual time read their blocks from bytes, as those on workers do."""

from contextlib import contextmanager
from unittest.mock import patch

from streamweave_lab.cluster.exchange.blocks import decode_entries
from streamweave_lab.cluster.memory_log import MemoryLog


@contextmanager
def blocks_through_bytes():
    """Give a list that gets each block that is published."""
    published, commit = [], MemoryLog.commit

    def decoding(log, shard, epoch, sent):
        blocks = [(edge, to, block._replace(entries=decode_entries(block.data))) for edge, to, block in sent.blocks]
        published.extend(block for *_, block in blocks)
        return commit(log, shard, epoch, sent._replace(blocks=blocks))

    with patch.object(MemoryLog, "commit", decoding):
        yield published
