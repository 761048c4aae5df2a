"""What all joins share: how keys match, and how matched items become flat rows."""
