"""The base classes and helpers that sources and sinks share. The engine knows connectors only through these.

For sinks, read `destination.py` first, then `destination_sink.py` and `driver/`. For sources that read several files or
partitions, see `splits/`. The other files check arguments, turn items into rows, and describe servers.
"""
