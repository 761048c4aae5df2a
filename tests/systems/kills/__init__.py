"""Kill a real process that reads from a broker and writes to it, restart the broker, and count what is lost."""
