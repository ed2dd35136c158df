"""Reads the marks that tell clusters apart: from etcd's values, and from the machines' disks."""

import base64
import hashlib
import json
import re
from collections.abc import Iterable, Sequence

from kubette.apimachinery import protobuf
from kubette.machines import layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.tools.doctor import machine_files, pki, settings
from kubette.tools.snapshots.origin import Marks

_NAMESPACE = "namespaces/kube-system"
_CA_FIELDS = {
    "configmaps/kube-system/kube-root-ca.crt": ("ca.crt",),
    "configmaps/kube-system/extension-apiserver-authentication": ("client-ca-file", "requestheader-client-ca-file"),
}
_NODE_KEY = re.compile(r"/[^/]+/minions/([^/]+)")


def keys(cluster_dir: layout.Layout, cluster: spec.Cluster) -> list[str]:
    """Return the keys whose values have marks, with the namespace first. Of the Nodes, only ours can have our IDs."""
    prefix = "/registry"
    for server in cluster.servers:
        prefix = Disk(cluster_dir.machine_root(server.name)).definition("kube-apiserver").flag("etcd-prefix") or prefix
    paths = [_NAMESPACE, *_CA_FIELDS, *(f"minions/{machine.node_name}" for machine in cluster.nodes)]
    return [f"/{prefix.strip('/')}/{path}" for path in paths]


def of_etcd(responses: Sequence[str], all_keys: Iterable[str] = ()) -> Marks:
    """Return the marks in what `etcdctl get -w json` has printed. The nodes' names are in keys, so never encrypted."""
    uid = ""
    authorities: set[str] = set()
    machine_ids = set()
    for key, value in _pairs(responses):
        stored = _decode(value)
        if key.endswith(_NAMESPACE):
            # The namespace is hardly ever written again, so its encrypted value stays the same too.
            uid = _text(stored, "metadata", "uid") or hashlib.sha256(value).hexdigest()
        for name in _CA_FIELDS.get("/".join(key.split("/")[-3:]), ()):
            authorities.update(pki.certificate_keys(_text(stored, "data", name)))
        machine_ids.add(_text(stored, "status", "nodeInfo", "machineID"))
    nodes = {found[1] for found in map(_NODE_KEY.fullmatch, all_keys) if found}
    return Marks(uid, frozenset(authorities), frozenset(nodes), frozenset(machine_ids - {""}))


def of_machines(cluster_dir: layout.Layout, cluster: spec.Cluster, uid: str) -> Marks:
    """Return this cluster's marks. `uid` is the one that its etcd has now."""
    authorities: set[str] = set()
    machine_ids = set(cluster.ancestor_machine_ids)  # A fork may restore the backups of its original.
    for machine in cluster.nodes:
        root = cluster_dir.machine_root(machine.name)
        machine_ids.add(Disk(root).text("/etc/machine-id").strip())
        for path, file in machine_files.read(root).items():
            # A kubeconfig may be for any cluster.
            if not pki.is_kubeconfig(path):
                authorities.update(pki.certificate_keys(file.text))
    if not cluster.abilities.machines_are_nodes:
        return Marks(uid, frozenset(authorities))
    nodes = frozenset(machine.node_name for machine in cluster.nodes)
    return Marks(uid, frozenset(authorities), nodes, frozenset(machine_ids - {""}))


def _pairs(responses: Sequence[str]) -> Iterable[tuple[str, bytes]]:
    for response in responses:
        for pair in json.loads(response).get("kvs") or ():
            yield base64.b64decode(pair["key"]).decode(errors="replace"), base64.b64decode(pair.get("value", ""))


def _decode(value: bytes) -> object:
    """Return a stored object, or None if it is encrypted or damaged."""
    try:
        return protobuf.Decoder.load().decode(value) if value.startswith(protobuf.MAGIC) else json.loads(value)
    except (ValueError, RecursionError):
        return None


def _text(stored: object, *path: str) -> str:
    value = settings.field(stored, *path)
    return value if isinstance(value, str) else ""
