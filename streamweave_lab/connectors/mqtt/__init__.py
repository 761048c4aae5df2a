"""MQTT: a source that subscribes to topics, and a sink that publishes."""
