"""The parts that all connectors share: checks of arguments, rows as plain values, and the driver of sinks."""
