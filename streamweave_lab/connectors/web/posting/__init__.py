"""The sink HTTPEndpoint, which sends batches by POST. Read `sink.py` first."""
