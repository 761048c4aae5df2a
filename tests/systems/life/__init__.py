"""The life of a service: restarts, reloads, upgrades, returns, resizes and kills change no result."""
