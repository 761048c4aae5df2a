"""The two ends of an edge that leads from one shard to another.

A `Send` gathers what a node sends, in a block for each receiving shard. A block is published together with the
checkpoint of the sender, so a sender that dies before has sent nothing. A `Receive` brings the items of all blocks in,
and its position is part of the receiver's checkpoint. So nothing is lost or doubled, whichever of them dies.

Read `send.py` first.
"""

from streamweave_lab.cluster.exchange.blocks import Entry, ExchangeBlock, SenderEnd, exchange_name
from streamweave_lab.cluster.exchange.flow_control import ShardRoute
from streamweave_lab.cluster.exchange.outgoing import Outgoing, ReceiverProgress
from streamweave_lab.cluster.exchange.receive import Blocks, Marks, Receive, wake_receives
from streamweave_lab.cluster.exchange.send import Send

__all__ = [
    "Blocks",
    "Entry",
    "ExchangeBlock",
    "Marks",
    "Outgoing",
    "Receive",
    "ReceiverProgress",
    "Send",
    "SenderEnd",
    "ShardRoute",
    "exchange_name",
    "wake_receives",
]
