"""Connectors for Apache Kafka, through the library confluent-kafka. Read `clients.py` first.

`reading/` has the source Kafka, and `writing/` the sink KafkaTopic. The files beside them are shared.
"""
