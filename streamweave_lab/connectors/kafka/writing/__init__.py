"""The sink KafkaTopic, which writes at least once or effectively once. Read `sink.py` first."""
