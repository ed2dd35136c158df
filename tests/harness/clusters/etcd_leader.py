"""Asks the members of a kubeadm cluster's etcd who leads."""

import json
from collections.abc import Collection

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

_PKI = "/etc/kubernetes/pki/etcd"
_ETCDCTL = f"etcdctl --cacert={_PKI}/ca.crt --cert={_PKI}/healthcheck-client.crt --key={_PKI}/healthcheck-client.key"


def wait_for_leader_among(cluster: Cluster, machines: Collection[str]) -> str:
    """Return the machine whose member leads."""

    def leads(machine: str) -> bool:
        (endpoint,) = json.loads(cluster.on(machine, *_ETCDCTL.split(), "endpoint", "status", "-w", "json"))
        return endpoint["Status"].get("leader") == endpoint["Status"]["header"]["member_id"]

    return eventually(lambda: next(filter(leads, machines), ""), what="a leader")
