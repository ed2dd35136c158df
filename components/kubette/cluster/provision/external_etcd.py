"""`kubette up --etcd external`: etcd on a machine of its own, as a unit of the user `etcd`, and what kubeadm has to
know of it.

The certificates are where upstream's guide to an external etcd puts them: on the machine of etcd below
/etc/kubernetes/pki/etcd, on control planes its CA and the API server's certificate for it. The CA's key stays with
etcd.
"""

import datetime

from kubette.cluster.provision import hard_way_files
from kubette.component_base.installation import shipped_files
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.configuration.parts import ExternalEtcd
from kubette.machines import spec
from kubette.stdx import ip_family

PKI = "etc/kubernetes/pki"
UNIT = "etcd.service"


def leaves(machine: spec.Machine) -> list[pki.Leaf]:
    """Return the certificates that etcd's CA signs."""
    sans = (machine.name, "localhost", machine.address, "127.0.0.1", "::1")
    return [
        pki.Leaf("etcd/server", "etcd/ca", machine.name, client=True, server=True, sans=sans),
        pki.Leaf("etcd/peer", "etcd/ca", machine.name, client=True, server=True, sans=sans),
        pki.Leaf("etcd/healthcheck-client", "etcd/ca", "kube-etcd-healthcheck-client", client=True),
        pki.Leaf("apiserver-etcd-client", "etcd/ca", "kube-apiserver-etcd-client", client=True),
    ]


def issue(machine: spec.Machine, now: datetime.datetime) -> hard_way_files.Pairs:
    """Return each new certificate and its key in PEM, by the file's stem."""
    wanted = leaves(machine)
    keys = pki.new_keys(len(wanted) + 1)
    authority = pki.new_authority("etcd-ca", keys.pop(), now)
    signed = {
        leaf.stem: (pki.pem(pki.sign(leaf, key, authority, now)), pki.key_pem(key))
        for leaf, key in zip(wanted, keys, strict=True)
    }
    return {"etcd/ca": (pki.pem(authority.certificate), pki.key_pem(authority.key)), **signed}


def etcd_tree(machine: spec.Machine, pairs: hard_way_files.Pairs, unit: str) -> hard_way_files.Tree:
    """Return the files of etcd's machine."""
    made = hard_way_files.Tree()
    for stem, pair in pairs.items():
        made.add_pair(f"{PKI}/{stem}", pair)
    made.add_enabled_unit(UNIT, unit)
    made.add_environment(UNIT, {"NODE_NAME": machine.name, "INTERNAL_IP": ip_family.bracketed(machine.address)})
    return made


def control_plane_tree(pairs: hard_way_files.Pairs) -> hard_way_files.Tree:
    """Return a control plane's files: etcd's CA without its key, and the API server's client certificate."""
    made = hard_way_files.Tree()
    made.add(f"{PKI}/etcd/ca.crt", pairs["etcd/ca"][0])
    made.add_pair(f"{PKI}/apiserver-etcd-client", pairs["apiserver-etcd-client"])
    return made


def as_seen_by_kubeadm(cluster: spec.Cluster) -> ExternalEtcd:
    """Return `etcd.external` of the ClusterConfiguration."""
    return {
        "endpoints": [f"https://{ip_family.host_port(machine.address, 2379)}" for machine in cluster.etcd_members],
        "caFile": f"/{PKI}/etcd/ca.crt",
        "certFile": f"/{PKI}/apiserver-etcd-client.crt",
        "keyFile": f"/{PKI}/apiserver-etcd-client.key",
    }


def unit_text() -> str:
    return (shipped_files.UNITS / "external-etcd" / UNIT).read_text()
