"""What the connectors of live systems share: their servers, and messages as items."""
