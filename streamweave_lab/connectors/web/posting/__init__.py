"""The sink HTTPEndpoint, which sends batches by POST."""
