"""The source MQTT, which subscribes to topics, and the sink MQTTTopic, which publishes. Read `source.py` first.

The source reads with `reader.py` and `inbox.py`, and the sink writes with `publisher.py`. Both use `connection.py`.
`server.py` has the broker's address and login.
"""
