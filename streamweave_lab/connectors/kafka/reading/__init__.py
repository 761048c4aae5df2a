"""The source Kafka, which reads topics. Read `source.py` first, and then `reader.py`."""
