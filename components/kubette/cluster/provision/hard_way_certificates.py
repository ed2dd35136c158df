"""Lists and issues the certificates of a cluster that is set up "the hard way".

Subjects and uses are those of "Kubernetes The Hard Way": one certificate for all API servers, which is also what they
show to kubelets (as the user `kubernetes`), one for all kube-proxies, one for each kubelet. Unlike in that guide, etcd
has its own CA, because with the cluster's CA every kubelet's certificate would give access to etcd. There is also a
front proxy, for aggregated APIs.
"""

import datetime
from pathlib import Path

from kubette.cluster.provision.hard_way_files import KUBERNETES, Pairs
from kubette.kubeadm.certificates import pki
from kubette.machines import spec

# Not "Kubernetes": names are compared without case, and a leaf `kubernetes` under it would look self-signed.
AUTHORITIES = {"ca": "kubernetes-ca", "etcd-ca": "etcd-ca", "front-proxy-ca": "front-proxy-ca"}
_EVERYWHERE = ("localhost", "127.0.0.1")
SERVICE_NAMES = (
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster",
    "kubernetes.default.svc.cluster.local",
)


def leaves(cluster: spec.Cluster) -> list[pki.Leaf]:
    """Return all leaf certificates. The stem of a machine's own certificate ends with its name."""
    api_names = [*SERVICE_NAMES, cluster.service_address, *_EVERYWHERE, cluster.load_balancer_address, spec.HOST_NAME]
    if cluster.dns_domain != spec.DNS_DOMAIN:
        api_names.append(f"kubernetes.default.svc.{cluster.dns_domain}")
    for machine in cluster.control_planes:
        api_names += [machine.name, *machine.addresses]
    found = [
        pki.Leaf("kube-api-server", "ca", "kubernetes", client=True, server=True, sans=tuple(api_names)),
        pki.Leaf("etcd-client", "etcd-ca", "kube-api-server", client=True),
        pki.Leaf("front-proxy-client", "front-proxy-ca", "front-proxy-client", client=True),
        pki.Leaf("service-accounts", "ca", "service-accounts", client=True),
        pki.Leaf("admin", "ca", "admin", ("system:masters",), client=True),
        pki.Leaf(
            "kube-controller-manager",
            "ca",
            "system:kube-controller-manager",
            ("system:kube-controller-manager",),
            client=True,
        ),
        pki.Leaf("kube-scheduler", "ca", "system:kube-scheduler", ("system:kube-scheduler",), client=True),
        pki.Leaf("kube-proxy", "ca", "system:kube-proxy", ("system:node-proxier",), client=True),
    ]
    for machine in cluster.control_planes:
        sans = (machine.name, *machine.addresses, *_EVERYWHERE)
        found.append(
            pki.Leaf(f"etcd-server/{machine.name}", "etcd-ca", machine.name, client=True, server=True, sans=sans)
        )
    for machine in cluster.machines:
        sans = (machine.name, *machine.addresses, *_EVERYWHERE)
        user = f"system:node:{machine.name}"
        found.append(
            pki.Leaf(f"kubelet/{machine.name}", "ca", user, ("system:nodes",), client=True, server=True, sans=sans)
        )
    return found


def issue(cluster: spec.Cluster, now: datetime.datetime) -> dict[str, tuple[bytes, bytes]]:
    """Return each new certificate and its key in PEM, by the file's stem."""
    wanted = leaves(cluster)
    keys = pki.new_keys(len(AUTHORITIES) + len(wanted))
    authorities = {stem: pki.new_authority(name, keys.pop(), now) for stem, name in AUTHORITIES.items()}
    pairs = {
        stem: (pki.pem(authority.certificate), pki.key_pem(authority.key)) for stem, authority in authorities.items()
    }
    for leaf, key in zip(wanted, keys, strict=True):
        pairs[leaf.stem] = (pki.pem(pki.sign(leaf, key, authorities[leaf.authority], now)), pki.key_pem(key))
    return pairs


def issue_later(cluster: spec.Cluster, machine: spec.Machine, source: Path, now: datetime.datetime) -> Pairs:
    """Return what `issue` does, for one machine that is added. `source` is the root of a control plane."""
    directories = {"ca": source / KUBERNETES, "etcd-ca": source / "etc/etcd"}
    authorities = {stem: pki.load_authority(directory, "ca") for stem, directory in directories.items()}
    pairs = {stem: (pki.pem(found.certificate), pki.key_pem(found.key)) for stem, found in authorities.items()}
    stems = {"kube-proxy", f"kubelet/{machine.name}"}
    if machine.role == "control-plane":
        stems |= {leaf.stem for leaf in leaves(cluster) if "/" not in leaf.stem} | {f"etcd-server/{machine.name}"}
        # All control planes must sign tokens with one key, and no machine has the key of the front proxy's CA.
        pairs["front-proxy-ca"] = ((source / KUBERNETES / "front-proxy-ca.crt").read_bytes(), b"")
        for stem in ("service-accounts", "front-proxy-client"):
            path = source / KUBERNETES / stem
            pairs[stem] = (path.with_suffix(".crt").read_bytes(), path.with_suffix(".key").read_bytes())
    wanted = [leaf for leaf in leaves(cluster) if leaf.stem in stems - pairs.keys()]
    for leaf, key in zip(wanted, pki.new_keys(len(wanted)), strict=True):
        pairs[leaf.stem] = (pki.pem(pki.sign(leaf, key, authorities[leaf.authority], now)), pki.key_pem(key))
    return pairs
