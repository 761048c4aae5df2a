"""Live charts of what sinks hold."""
