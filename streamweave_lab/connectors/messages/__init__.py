"""The shared parts of live connectors: servers, and messages as items."""
