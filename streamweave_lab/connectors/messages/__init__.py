"""What the connectors for Kafka, MQTT, Redis and the web share: base classes, and messages as items.

Read `source.py` first, then `sink.py`.
"""
