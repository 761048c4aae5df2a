"""`cluster=` takes an address, a Client or a cluster object."""

from typing import assert_type

from distributed import Client, LocalCluster

import streamweave_lab as sw
from streamweave_lab.cluster.cluster_run import ClusterRun


def start(graph: sw.Graph, client: Client, cluster: LocalCluster) -> None:
    assert_type(graph.start(cluster="tls://scheduler:8786"), ClusterRun)
    assert_type(graph.start(cluster=client), ClusterRun)
    assert_type(graph.start(cluster=cluster), ClusterRun)
