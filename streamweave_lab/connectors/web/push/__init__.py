"""Servers that send by themselves: server-sent events and WebSocket."""
