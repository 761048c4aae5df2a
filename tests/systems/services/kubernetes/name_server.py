"""Stands in for a cluster's DNS in the guest, and knows one name: `name_server.py OWN_ADDRESS NAME ADDRESS`."""

import socket
import struct
import sys


def answer(query: bytes, name: str, address: str) -> bytes:
    """The response by RFC 1035, section 4.1. It has no record for any other question."""
    question = query[12 : query.index(0, 12) + 5]
    is_known = question == bytes([len(name)]) + name.encode() + struct.pack("!BHH", 0, 1, 1)  # type A, class IN
    record = struct.pack("!HHHIH", 0xC00C, 1, 1, 60, 4) + socket.inet_aton(address)
    return query[:2] + struct.pack("!5H", 0x8580, 1, is_known, 0, 0) + question + (record if is_known else b"")


if __name__ == "__main__":
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((sys.argv[1], 53))
        while True:
            query, client = server.recvfrom(512)
            server.sendto(answer(query, *sys.argv[2:]), client)
