"""State by key that the engine sees: tables, the expiry of idle keys, and how state is dealt out among shards."""
