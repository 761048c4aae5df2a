"""The web: polling, server-sent events, WebSocket and POST."""
