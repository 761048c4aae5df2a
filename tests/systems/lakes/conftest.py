"""One S3 server for the tests of object stores and lake tables."""

from tests.systems.servers.seaweed import s3, s3_relay

__all__ = ["s3", "s3_relay"]
