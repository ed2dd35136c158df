"""Finds what a node still has of pods and containers that are gone.

Nearly everything that the kubelet and the runtime create is named for a pod's UID, or for the ID of a sandbox or a
container. So anything with such a name must have a living owner.

This search runs programs on the node. It takes too long to follow every test, as `leftover_check.py` does, but it also
finds records, units, addresses, logs and checkpoints.
"""

import json
import re

from harness.cluster import Cluster

_LISTING = r"""
cut -d ' ' -f 2 /proc/mounts | grep -E '^/(run|var/lib/kubelet)/' | sed 's/^/mount /'
find /sys/fs/cgroup -type d -path '*kubepods*'
ls /sys/class/net | sed 's/^/interface /'
nft list tables
systemctl list-units --all 'cri-*'
grep -r '' /var/lib/cni/networks
find /var/lib/kubelet/pods /var/log/pods /var/log/containers /run/netns /run/cdi -maxdepth 1
find /var/lib/kubelet/plugins /run/containerd /var/lib/containerd -maxdepth 4 -not -path '*/snapshots/*/*'
grep -rhoE '[0-9a-f-]{36}' /var/lib/kubelet/*.json | sed 's/^/checkpoint /'
true
"""
_POD_UID = re.compile(r"[0-9a-f]{8}(?:[-_][0-9a-f]{4}){3}[-_][0-9a-f]{12}")
_RUNTIME_ID = re.compile(r"[0-9a-f]{32,64}|(?<=veth)[0-9a-f]{8}|(?<=hostport-)[0-9a-f]{12}")
_DEVICE_MOUNT = "/local-volume/mounts/"


def leftovers(cluster: Cluster, node: str, pod_uids: set[str]) -> list[str]:
    """Return a line for each thing that belongs to none of these pods. They must have no staged volumes."""
    lines = cluster.on(node, "sh", "-c", _LISTING).splitlines()
    sandboxes = json.loads(cluster.on(node, "crictl", "pods", "-o", "json"))["items"]
    containers = json.loads(cluster.on(node, "crictl", "ps", "-a", "-o", "json"))["containers"]
    owned = [one["id"] for one in sandboxes + containers if one["labels"]["io.kubernetes.pod.uid"] in pod_uids]

    def is_left_over(line: str) -> bool:
        if any(uid.replace("_", "-") not in pod_uids for uid in _POD_UID.findall(line)):
            return True
        if any(not _is_prefix(one, owned) for one in _RUNTIME_ID.findall(line)):
            return True
        return _DEVICE_MOUNT in line

    return list(filter(is_left_over, lines))


def _is_prefix(prefix: str, ids: list[str]) -> bool:
    return any(one.startswith(prefix) for one in ids)
