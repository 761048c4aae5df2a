"""Connectors for web APIs. Read `server.py` first, and then `client.py`, which sends the HTTP requests.

`polling/` has the source HTTP, `posting/` the sink HTTPEndpoint, and `push/` server-sent events and WebSocket.
"""
