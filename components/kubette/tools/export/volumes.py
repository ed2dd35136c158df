"""Pure: which volumes have data to carry, and what their objects become on the new servers.

A *holder* is a machine that has a volume's directory, or SHARED if several machines see the same directory. The user
chooses one new server for each holder. A volume's node affinity cannot be changed, so the steps replace the object.
"""

import posixpath
import re
from collections.abc import Sequence

from kubette.api import hollow_nodes, node_selectors
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.machines.gateway.local_path import plan
from kubette.stdx.mappings import get_in
from kubette.tools.export.facts import Facts

SHARED = "all_nodes"  # No machine's name has an underscore.
MANIFEST = "volumes/volumes.yaml"
# The new server has its own files in these directories.
_OF_THE_SERVER = (
    *("/bin", "/boot", "/dev", "/etc", "/lib", "/proc", "/run", "/sbin", "/sys", "/usr", "/var/run"),
    *("/var/lib/containerd", "/var/lib/etcd", "/var/lib/kubelet", "/var/lib/kubette-snapshots", "/var/log/pods"),
)


def archive_of(holder: str) -> str:
    return f"volumes/{holder}.tar"


def variable_of(holder: str) -> str:
    """Return the shell variable in which the user names the server for a holder's data."""
    return "SHARED_SERVER" if holder == SHARED else "NEW_" + re.sub(r"\W", "_", holder).upper()


def placeholder_of(holder: str) -> str:
    """Return the text in MANIFEST that the steps replace with that server's name."""
    return f"@{variable_of(holder)}@"


def holders(facts: Facts) -> list[str]:
    return sorted(set[str]().union(*facts.carried_volumes.values()))


def directory_of(volume: k8s.PersistentVolume) -> str:
    """Return the volume's path on a node, or nothing if it has no directory that can be carried."""
    source = volume["spec"].get("hostPath") or volume["spec"].get("local")
    if source is None:
        return ""
    path = posixpath.normpath("/" + source["path"].lstrip("/"))
    overlaps = any(posixpath.commonpath([path, other]) in (path, other) for other in _OF_THE_SERVER)
    return "" if overlaps else path


def outermost(paths: Sequence[str]) -> list[str]:
    """Return the paths that are not inside another one."""
    prefixes = tuple(f"{path}/" for path in paths)
    return sorted(path for path in paths if not path.startswith(prefixes))


def machines_for(facts: Facts, volume: k8s.PersistentVolume) -> list[str]:
    """Return the machines on which pods may use the volume."""
    terms = get_in(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms")
    names = []
    for node in facts.all(resources.NODES):
        labels = meta.labels(node)
        is_allowed = not terms or any(node_selectors.term_matches(term, labels, meta.name(node)) for term in terms)
        machine = plan.machine_of(node, meta.name(node), facts.cluster.nodes)
        if machine and is_allowed and hollow_nodes.LABEL not in labels:
            names.append(machine.name)
    return names


def describe(volume: k8s.PersistentVolume) -> str:
    claim = volume["spec"].get("claimRef")
    return meta.name(volume) + (f" (claim {claim.get('namespace', '')}/{claim.get('name', '')})" if claim else "")


def carried(facts: Facts) -> list[k8s.PersistentVolume]:
    return [each for each in facts.all(resources.PERSISTENTVOLUMES) if meta.name(each) in facts.carried_volumes]


def replacement(facts: Facts, volume: k8s.PersistentVolume) -> k8s.PersistentVolume:
    """Return a carried volume as the new servers get it. It keeps its claim's uid, so no other claim can take it."""
    servers = [placeholder_of(holder) for holder in facts.carried_volumes[meta.name(volume)]]
    spec = volume["spec"].copy()
    requirement: k8s.NodeSelectorRequirement = {"key": plan.HOSTNAME, "operator": "In", "values": servers}
    spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": [requirement]}]}}
    annotations = dict(meta.annotations(volume))
    if plan.SELECTED_NODE in annotations:
        annotations[plan.SELECTED_NODE] = servers[0]
    metadata: k8s.ObjectMeta = {
        "name": meta.name(volume),
        "labels": dict(meta.labels(volume)),
        "annotations": annotations,
        "finalizers": [name for name in meta.finalizers(volume) if name != plan.FINALIZER],
        "ownerReferences": volume["metadata"].get("ownerReferences") or [],
    }
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}
