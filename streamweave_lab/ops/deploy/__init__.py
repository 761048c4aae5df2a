"""Write files for Kubernetes, systemd and Prometheus from a graph and its configuration. Nothing is applied.

Read `deployment.py` first. The command `streamweave-lab deploy` calls these modules.
"""
