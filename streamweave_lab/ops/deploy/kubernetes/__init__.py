"""Write the manifests for Kubernetes.

Read `manifests.py` first. `pod.py` has the run's pod with its probes, and `dask_pods.py` the pods of a cluster.
"""
