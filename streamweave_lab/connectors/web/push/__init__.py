"""Connectors with a lasting connection: server-sent events and WebSocket. Read `listener.py` first."""
