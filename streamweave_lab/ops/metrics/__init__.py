"""Export the metrics of a run to Prometheus and OpenTelemetry.

Read `prometheus.py` first.
"""
