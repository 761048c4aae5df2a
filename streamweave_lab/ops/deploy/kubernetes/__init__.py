"""Write the manifests for Kubernetes.

Read `manifests.py` first.
"""
